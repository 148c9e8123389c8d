// Consumers of temporary queues, which only the Java client's own recovery brings back.
// Arguments: the pause before a recovery in ms, and the addresses. It answers each line of input:
// "cut" resets the sockets, "check" waits until each consumer has got a new message.
import com.rabbitmq.client.*;
import com.rabbitmq.client.impl.ForgivingExceptionHandler;
import java.io.IOException;
import java.net.Socket;
import java.util.*;
import java.util.concurrent.*;

public class Recovery {
    record Kind(String name, boolean named, boolean exclusive, boolean autoDelete, boolean sole) {}

    static final List<Kind> KINDS = List.of(new Kind("server-named", false, true, true, false),
        new Kind("exclusive", true, true, false, false),
        new Kind("auto-delete", true, false, true, false),
        new Kind("auto-delete-sole", true, false, true, true),
        new Kind("lasting-sole", true, false, false, true));
    static final Map<Kind, Channel> channels = new HashMap<>();
    static final Map<Kind, Socket> sockets = new ConcurrentHashMap<>();
    static final Map<Kind, String> received = new ConcurrentHashMap<>();
    static final Map<Kind, String> failures = new ConcurrentHashMap<>();
    static final Set<Kind> recovering = ConcurrentHashMap.newKeySet();

    static void consume(Kind kind, int pause, Address[] addresses) throws Exception {
        var factory = new ConnectionFactory();
        factory.setNetworkRecoveryInterval(pause);
        factory.setSocketConfigurator(socket -> {
            socket.setTcpNoDelay(true);
            socket.setSoLinger(true, 0);
            sockets.put(kind, socket);
        });
        factory.setExceptionHandler(new ForgivingExceptionHandler() {
            @Override
            public void handleTopologyRecoveryException(
                Connection connection, Channel channel, TopologyRecoveryException error) {
                if (connection.isOpen()) {
                    failures.putIfAbsent(kind, kind.name + ": " + error.getCause().getCause());
                }
            }
        });
        var connection = factory.newConnection(addresses);
        ((Recoverable) connection).addRecoveryListener(new RecoveryListener() {
            public void handleRecoveryStarted(Recoverable it) {
                recovering.add(kind);
            }
            public void handleRecovery(Recoverable it) {
                recovering.remove(kind);
            }
        });
        var channel = connection.createChannel();
        String name = kind.name + ProcessHandle.current().pid();
        channel.exchangeDeclare(name, "fanout", false, true, null);
        String queue =
            channel
                .queueDeclare(kind.named ? name : "", false, kind.exclusive, kind.autoDelete, null)
                .getQueue();
        channel.queueBind(queue, name, "");
        channel.basicConsume(queue, true, "", false, kind.sole, null,
            (tag, message)
                -> received.put(kind, new String(message.getBody())),
            (CancelCallback) tag -> failures.putIfAbsent(kind, kind.name + ": cancelled"));
        channels.put(kind, channel);
    }

    static void check(Kind kind) throws InterruptedException {
        String word = UUID.randomUUID().toString();
        for (int i = 0; !word.equals(received.get(kind)) && !failures.containsKey(kind); i++) {
            var channel = channels.get(kind);
            try {
                if (i == 900) {
                    failures.put(kind, kind.name + ": silent, " + channel.getCloseReason());
                } else if (!recovering.contains(kind)) {
                    String exchange = kind.name + ProcessHandle.current().pid();
                    channel.basicPublish(exchange, "", null, word.getBytes());
                }
            } catch (IOException | ShutdownSignalException error) {
                // It is not back yet.
            }
            Thread.sleep(100);
        }
    }

    public static void main(String[] words) throws Exception {
        for (var kind : KINDS) {
            consume(kind, Integer.parseInt(words[0]), Address.parseAddresses(words[1]));
        }
        for (var input = new Scanner(System.in); input.hasNext();) {
            boolean cuts = input.next().equals("cut");
            for (var kind : KINDS) {
                if (cuts) {
                    sockets.get(kind).close();
                } else {
                    check(kind);
                }
            }
            System.out.println(failures.values());
        }
        System.exit(0);
    }
}
