import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { fromTo } from '../parse/arguments.ts'
import { runQueueWorkers } from '../worker/run-workers.ts'
import { listQueues } from './list-queues.ts'

export function addQueueCommands(program: Command, context: CommandContext): void {
  const queue = withExamples(program.command('queue'), [
    ['dure queue list', 'how many jobs wait, run and have failed'],
    ['dure queue pause mails', 'no job begins until dure queue resume mails'],
    [
      'dure queue run mails --processes 1-8 -- node worker.js',
      'more of them while jobs wait, fewer when none does',
    ],
  ]).description('queues of jobs: list, pause, resume, run')
  queue
    .command('list')
    .description('how many jobs wait, run and have failed, and since when the oldest waits')
    .action((_own, command) => listQueues(context, command.optsWithGlobals()))
  queue
    .command('pause <queue>')
    .description('no job begins any more; those that run go on')
    .action((name, _own, command) => setPaused(context, name, true, command.optsWithGlobals()))
  queue
    .command('resume <queue>')
    .description('jobs begin again')
    .action((name, _own, command) => setPaused(context, name, false, command.optsWithGlobals()))
  queue
    .command('run <queue> <program...>')
    .description('run a program that works on a queue: more processes while jobs wait, fewer when none does')
    .option('--processes <least-most>', 'how many at a time', fromTo(999), { least: 1, most: 4 })
    .action((name, words, _own, command) => runQueueWorkers(context, name, words, command.optsWithGlobals()))
}

async function setPaused(
  context: CommandContext,
  name: string,
  isPaused: boolean,
  options: GlobalOptions,
): Promise<void> {
  const { timeoutMs } = options
  await withStore(context, options, 'queue', async (store) => {
    const queue = new Dure(store).queue(name)
    await (isPaused ? queue.pause({ timeoutMs }) : queue.resume({ timeoutMs }))
  })
  say(context, isPaused ? `${name} is paused: go on with \`dure queue resume ${name}\`` : `${name} goes on`)
}
