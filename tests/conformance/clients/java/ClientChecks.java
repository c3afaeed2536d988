/** All checks for one version of the Java client. */
public final class ClientChecks {
    private ClientChecks() {
    }

    public static void main(String[] args) {
        BusyChecks.run();
        DataChecks.run();
        GroupChecks.run();
        AdminChecks.run();
        TransactionChecks.run();
        QuotaChecks.run();
        CompactionChecks.run();
        RestartChecks.run();
        Report.done();
    }
}
