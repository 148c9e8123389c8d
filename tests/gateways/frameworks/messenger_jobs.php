<?php
// Symfony Messenger's side of amqp_frameworks.py. Its argument is "worker" or "client".
// Some jobs are delayed, and some fail once. Like messenger:consume, it ends with its connection.
declare(strict_types=1);

require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Contracts/Service/autoload.php';

use Psr\Container\ContainerInterface;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\Amqp\Transport\{AmqpTransport, Connection};
use Symfony\Component\Messenger\EventListener\SendFailedMessageForRetryListener;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\Transport\Sender\SendersLocator;
use Symfony\Component\Messenger\{MessageBus, Middleware, Worker};
use Symfony\Contracts\Service\ServiceLocatorTrait;

final class Job
{
    public function __construct(public string $name, public float $due, public bool $failsOnce)
    {
    }
}

final class Services implements ContainerInterface
{
    use ServiceLocatorTrait;
}

function tell(string $event, Job $job): void
{
    file_put_contents(getenv('EVENTS'), "$event $job->name\n", FILE_APPEND);
}

function work(Job $job): void
{
    static $failed = [];
    if ($job->failsOnce && !isset($failed[$job->name])) {
        $failed[$job->name] = true;
        throw new RuntimeException('this job must be retried');
    }
    tell(microtime(true) >= $job->due ? 'done' : 'wrong', $job);
}

$url = explode(' ', getenv('AMQP_URLS'))[0];
$transport = new AmqpTransport(Connection::fromDsn("$url/%2f/messages?confirm_timeout=60"));
$transports = new Services(['async' => fn () => $transport]);
$bus = new MessageBus([
    new Middleware\RejectRedeliveredMessageMiddleware(),
    new Middleware\SendMessageMiddleware(new SendersLocator(['*' => ['async']], $transports)),
    new Middleware\HandleMessageMiddleware(new HandlersLocator([Job::class => ['work']])),
]);

if ($argv[1] === 'worker') {
    $retries = new Services(['async' => fn () => new MultiplierRetryStrategy(5, 1000, 2)]);
    $events = new EventDispatcher();
    $events->addSubscriber(new SendFailedMessageForRetryListener($transports, $retries));
    (new Worker(['async' => $transport], $bus, $events))->run();
} else {
    for ($number = 0; ; $number++) {
        $wait = $number % 3;
        $job = new Job(getmypid() . "-$number", microtime(true) + $wait - 0.001, $number % 5 === 2);
        $bus->dispatch($job, [new DelayStamp(1000 * $wait)]);
        tell('confirmed', $job);
        usleep(100_000);
    }
}
