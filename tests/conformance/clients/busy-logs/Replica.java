import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;

/** A summary of the batch headers in the files of a replica. Consumers cannot see empty batches. */
final class Replica {
    private static final int LENGTH = 8;
    private static final int ATTRIBUTES = 21;
    private static final int PRODUCER_ID = 43;
    private static final int COUNT = 57;
    private static final int HEADER = 61;
    private static final int TRANSACTIONAL = 0x10;
    private static final int CONTROL = 0x20;

    /** Number of records, without markers. */
    int records;
    /** The kinds of producers of empty batches, each with {@code last} or {@code inside} of a segment. */
    final Set<String> emptyBatches = new TreeSet<>();

    private Replica(Path folder) throws IOException {
        try (Stream<Path> files = Files.list(folder)) {
            for (Path file : files.filter(file -> file.toString().endsWith(".log")).toList()) {
                add(ByteBuffer.wrap(Files.readAllBytes(file)));
            }
        }
    }

    /** Reads the replicas of a partition below a folder. Returns none if a file has just been replaced. */
    static List<Replica> all(Path data, String partition) {
        List<Replica> replicas = new ArrayList<>();
        try (Stream<Path> folders = Files.find(data, 3, (path, about) -> path.endsWith(partition))) {
            for (Path folder : folders.toList()) {
                replicas.add(new Replica(folder));
            }
        } catch (IOException | UncheckedIOException replaced) {
            return List.of();
        }
        return replicas;
    }

    private void add(ByteBuffer segment) {
        int next;
        for (int at = 0; at + HEADER <= segment.limit() && segment.getInt(at + LENGTH) > 0; at = next) {
            next = at + LENGTH + Integer.BYTES + segment.getInt(at + LENGTH);
            int attributes = segment.getShort(at + ATTRIBUTES);
            int count = segment.getInt(at + COUNT);
            if ((attributes & CONTROL) != 0) {
                continue;
            }
            records += count;
            if (count == 0) {
                String producer = (attributes & TRANSACTIONAL) != 0 ? "transactional"
                    : segment.getLong(at + PRODUCER_ID) >= 0 ? "idempotent" : "plain";
                emptyBatches.add(producer + (next == segment.limit() ? " last" : " inside"));
            }
        }
    }
}
