import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { checkName } from '../../blocks/lock/place.ts'
import { removeSchedule } from '../../blocks/schedule/admin.ts'
import { lettersOf } from '../../app/find-dead-letters.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { fromTo } from '../parse/arguments.ts'
import { runQueueWorkers } from '../worker/run-workers.ts'
import { listDeadLetters } from '../dead-letter/list-dead-letters.ts'
import { listQueues } from './list-queues.ts'
import { listSchedules } from '../schedule/list-schedules.ts'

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

  const schedule = withExamples(program.command('schedule'), [
    ['dure schedule list', 'what runs next, and how the last run ended'],
    ['dure schedule list report', 'the last runs of one'],
    ['dure schedule remove report', 'delete it, and stop it in every process'],
  ]).description('recurring runs: list, remove')
  schedule
    .command('list [schedule]')
    .description('what runs next and how the last run ended; with a name its last runs')
    .action((name, _own, command) => listSchedules(context, name, command.optsWithGlobals()))
  schedule
    .command('remove <schedule>')
    .description('delete a schedule with its history, and stop it in every process that runs it')
    .action((name, _own, command) => remove(context, name, command.optsWithGlobals()))

  const letters = withExamples(program.command('dead-letter'), [
    ['dure dead-letter list mails', 'the jobs that have failed for good, and why'],
    ['dure dead-letter replay payment o-17', 'gives the events with that key to the group once more'],
    ['dure dead-letter replay mails welcome-alice', 'tries one again; without an id all of them'],
  ]).description('jobs and events that have failed for good: list, replay, discard')
  letters
    .command('list <name>')
    .option('--stack', 'print the stack and the causes of each error')
    .description(
      'of a queue or of a group of readers: what has failed for good, how often it was tried, and its last error',
    )
    .action((name, _own, command) => listDeadLetters(context, name, command.optsWithGlobals()))
  letters
    .command('replay <name> [id]')
    .description('put it in line again, by its id or the key of an event; without one all of them')
    .action((name, id, _own, command) => settle(context, 'replay', name, id, command.optsWithGlobals()))
  letters
    .command('discard <name> <id>')
    .description('remove it for good')
    .action((name, id, _own, command) => settle(context, 'discard', name, id, command.optsWithGlobals()))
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

async function remove(context: CommandContext, name: string, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  checkName('schedule', name)
  const existed = await withStore(context, options, 'schedule remove', (store) =>
    removeSchedule(store, name, { timeoutMs }),
  )
  if (existed)
    return say(context, `removed the schedule ${name}; a process that declares it again creates a new one`)
  say(context, `there is no schedule ${name}: see dure schedule list`)
  context.exitCode = exitCodes.no
}

async function settle(
  context: CommandContext,
  what: 'replay' | 'discard',
  name: string,
  id: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const { timeoutMs } = options
  let count = 0
  await withStore(context, options, 'dead-letter', async (store) => {
    for await (const letter of lettersOf(store, name, { timeoutMs })) {
      if (id !== undefined && letter.id !== id && letter.key !== id) continue
      if (await letter[what]({ timeoutMs })) count++
    }
  })
  if (id !== undefined && count === 0) {
    say(context, `${name} has no dead letter ${id}: dure dead-letter list ${name} shows those there are`)
    context.exitCode = exitCodes.no
    return
  }
  say(context, `${count} ${what === 'replay' ? 'in line again' : 'removed'}`)
}
