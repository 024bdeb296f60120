import { type Command, Option } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { fromTo } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { purge } from '../purge.ts'
import { runQueueWorkers } from '../worker/run-workers.ts'
import { clearQueue, removeQueue } from './clear-queue.ts'
import { addControlCommands } from './control-commands.ts'
import { listQueues } from './list-queues.ts'
import { showActivity } from './show-activity.ts'
import { showHistory } from './show-history.ts'

export function addQueueCommands(program: Command, context: CommandContext): void {
  const queue = withExamples(program.command('queue'), [
    ['dure queue list', 'counts the waiting, delayed and running jobs, and the dead letters'],
    ['dure queue pause mails', 'workers claim no jobs until dure queue resume mails'],
    ['dure queue pause mails --key acme', 'pauses only the jobs of one key'],
    ['dure queue limit mails --key acme --concurrency 10', 'gives one key its own limits'],
    ['dure queue clear mails --yes', 'cancels all waiting and delayed jobs'],
    [
      'dure queue run mails --processes 1-8 -- node worker.js',
      'runs 1 to 8 worker processes, depending on the backlog',
    ],
  ]).description('job queues: list, activity, history, pause, resume, limit, keys, clear, purge, remove, run')
  queue
    .command('list')
    .description('show the job counts of each queue, its longest wait, and its perKey limits')
    .action((_own, command) => listQueues(context, command.optsWithGlobals()))
  queue
    .command('activity <queue>')
    .description('show the throughput, failures, wait and run times, and busiest keys of the last hour')
    .action((name, _own, command) => showActivity(context, name, command.optsWithGlobals()))
  queue
    .command('history <queue>')
    .description('count the ended jobs that the history of the queue has, by state')
    .action((name, _own, command) => showHistory(context, name, command.optsWithGlobals()))
  addControlCommands(queue, context, 'queue')
  queue
    .command('clear <queue>')
    .description('cancel all waiting and delayed jobs; running jobs and dead letters stay')
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => clearQueue(context, name, command.optsWithGlobals()))
  queue
    .command('purge <queue>')
    .description('permanently delete the ended jobs and dead letters of one key or age')
    .option('--key <key>', 'the key, such as a customer')
    .option(
      '--older-than <duration>',
      'only jobs that ended at least this long ago, such as 12h or 30d',
      duration,
    )
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => purge(context, 'queue', name, command.optsWithGlobals()))
  queue
    .command('remove <queue>')
    .description('permanently delete a queue that has no jobs, with its dead letters, results and schedules')
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => removeQueue(context, name, command.optsWithGlobals()))
  queue
    .command('run <queue> <program...>')
    .description('run a worker program, and scale the number of its processes with the backlog')
    .addOption(
      new Option('--processes <least-most>', 'minimum and maximum number of processes')
        .argParser(fromTo(999))
        .default({ least: 1, most: 4 }, '1-4'),
    )
    .action((name, words, _own, command) => runQueueWorkers(context, name, words, command.optsWithGlobals()))
}
