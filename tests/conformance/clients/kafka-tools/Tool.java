import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs the main method of a command line tool inside this JVM and captures its output. */
final class Tool {
    interface Main {
        void run(String[] args) throws Exception;
    }

    /** Thrown when the tool would end the process. */
    private static final class Ended extends RuntimeException {
    }

    private static final int RUNNING = -1;

    final int status;
    final String output;

    private Tool(int status, String output) {
        this.status = status;
        this.output = output;
    }

    /** Returns the options with which every tool connects to the broker. */
    static String[] connection(String file, Map<String, String> security) {
        String[] broker = {"--bootstrap-server", Report.BOOTSTRAP};
        return security.isEmpty() ? broker
            : with(broker, "--command-config", Connection.file(file, security).toString());
    }

    static String[] with(String[] some, String... more) {
        return Stream.concat(Arrays.stream(some), Arrays.stream(more)).toArray(String[]::new);
    }

    static Tool run(Main main, String... args) throws Exception {
        return runWith(main, "", args);
    }

    /** The combined standard output and error, and the exit status. */
    static Tool runWith(Main main, String input, String... args) throws Exception {
        ByteArrayOutputStream output = new ByteArrayOutputStream();
        int status = drive(main, input, output, args);
        return new Tool(status, output.toString(StandardCharsets.UTF_8));
    }

    /** Runs a tool in a separate JVM, because it ends the JVM without Kafka's Exit. */
    static Tool fork(Class<?> main, String... args) throws Exception {
        List<String> command = new ArrayList<>(List.of("java", "-Xmx256m", "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), main.getName()));
        command.addAll(List.of(args));
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        return new Tool(process.waitFor(), output);
    }

    /**
     * The first exit status counts: many tools catch the exception that ends them, and exit again.
     */
    static int drive(Main main, String input, OutputStream output, String... args) throws Exception {
        PrintStream out = System.out;
        PrintStream err = System.err;
        InputStream in = System.in;
        PrintStream caught = new PrintStream(output, true, StandardCharsets.UTF_8);
        AtomicInteger first = new AtomicInteger(RUNNING);
        Exit.Procedure end = (status, message) -> {
            if (first.compareAndSet(RUNNING, status)) {
                System.setOut(new PrintStream(OutputStream.nullOutputStream()));
                System.setErr(System.out);
            }
            throw new Ended();
        };
        Exit.setExitProcedure(end);
        Exit.setHaltProcedure(end);
        // Some tools flush and report only while the process ends.
        List<Runnable> hooks = new ArrayList<>();
        Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
        System.setOut(caught);
        System.setErr(caught);
        System.setIn(new ByteArrayInputStream(input.getBytes(StandardCharsets.UTF_8)));
        try {
            main.run(args);
        } catch (Ended ended) {
            // The exit status contains the result.
        } finally {
            System.setOut(caught);
            System.setErr(caught);
            hooks.forEach(Runnable::run);
            caught.flush();
            System.setOut(out);
            System.setErr(err);
            System.setIn(in);
        }
        return Math.max(first.get(), 0);
    }

    /** Checks that the tool has succeeded. */
    Tool ok() {
        Report.require(status == 0, "exit status " + status + "\n" + output);
        return this;
    }

    boolean contains(String... parts) {
        return Arrays.stream(parts).allMatch(output::contains);
    }

    Tool has(String... parts) {
        for (String part : parts) {
            Report.require(output.contains(part), "'" + part + "' is missing in\n" + output);
        }
        return this;
    }

    Tool lacks(String part) {
        Report.require(!output.contains(part), "'" + part + "' is in\n" + output);
        return this;
    }
}
