/** The checks of the group protocols that need Kafka's newest client. */
public final class NewGroupChecks {
    private NewGroupChecks() {
    }

    public static void main(String[] args) {
        ConsumerGroupChecks.run();
        ShareGroupChecks.run();
        Report.done();
    }
}
