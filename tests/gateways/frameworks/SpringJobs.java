// Spring AMQP's side of amqp_frameworks.py. Its argument is "worker" or "client".
// A transacted listener passes each job on to a second queue. Some of its transactions fail once.
import java.io.FileOutputStream;
import java.io.IOException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.core.BindingBuilder;
import org.springframework.amqp.core.Declarables;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.TopicExchange;
import org.springframework.amqp.rabbit.annotation.EnableRabbit;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.config.SimpleRabbitListenerContainerFactory;
import org.springframework.amqp.rabbit.connection.AbstractConnectionFactory.AddressShuffleMode;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;

public class SpringJobs {
    static final CachingConnectionFactory connections = new CachingConnectionFactory();
    static final RabbitTemplate template = new RabbitTemplate(connections);

    static void tell(String event) throws IOException {
        try (var events = new FileOutputStream(System.getenv("EVENTS"), true)) {
            events.write((event + "\n").getBytes());
        }
    }

    public static class Topology {
        @Bean
        RabbitAdmin admin() {
            return new RabbitAdmin(connections);
        }

        @Bean
        Declarables declarables() {
            var shop = new TopicExchange("shop");
            var jobs = new Queue("jobs");
            return new Declarables(shop, jobs, new Queue("results"), new Queue("questions"),
                BindingBuilder.bind(jobs).to(shop).with("job.*"));
        }
    }

    @EnableRabbit
    public static class Worker {
        final Set<String> failed = ConcurrentHashMap.newKeySet();

        @Bean
        SimpleRabbitListenerContainerFactory rabbitListenerContainerFactory() {
            var factory = new SimpleRabbitListenerContainerFactory();
            factory.setConnectionFactory(connections);
            factory.setChannelTransacted(true);
            return factory;
        }

        @RabbitListener(queues = "jobs", concurrency = "2")
        void work(String job) {
            boolean fails = job.endsWith("7") && failed.add(job);
            template.convertAndSend("results", (fails ? "wrong " : "done ") + job);
            if (fails) {
                throw new IllegalStateException("this result must be rolled back");
            }
        }

        @RabbitListener(queues = "results")
        void note(String event) throws IOException {
            tell(event);
        }

        @RabbitListener(queues = "questions")
        String answer(String question) {
            return question + "!";
        }
    }

    static void publish(String job) throws Exception {
        var sent = new CorrelationData();
        template.convertAndSend("shop", "job.new", job, sent);
        if (sent.getFuture().get(60, TimeUnit.SECONDS).ack()) {
            tell("confirmed " + job);
        }
    }

    static void ask(String question) throws IOException {
        Object answer = template.convertSendAndReceive("questions", question);
        if (answer != null) {
            tell((answer.equals(question + "!") ? "answered " : "wrong ") + question);
        }
    }

    public static void main(String[] words) throws Exception {
        connections.setAddresses(
            System.getenv("AMQP_URLS").replace("amqp://", "").replace(' ', ','));
        connections.setAddressShuffleMode(AddressShuffleMode.NONE);
        if (words[0].equals("worker")) {
            template.setChannelTransacted(true);
            new AnnotationConfigApplicationContext(Topology.class, Worker.class);
            return;
        }
        connections.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
        new AnnotationConfigApplicationContext(Topology.class);
        for (int number = 1;; number++) {
            try {
                publish("job-" + number);
                if (number % 10 == 0) {
                    ask("question-" + number);
                }
            } catch (AmqpException | TimeoutException error) {
                System.err.println(error);
            }
            Thread.sleep(50);
        }
    }
}
