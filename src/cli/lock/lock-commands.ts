import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, withStore } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { showLocks } from './list-locks.ts'

interface LockOptions extends GlobalOptions {
  readonly wait?: number
  readonly permits: number
}

export function addLockCommands(program: Command, context: CommandContext): void {
  const lock = withExamples(program.command('lock'), [
    ['dure lock deploy -- ./deploy.sh', 'wait for the lock, then run'],
    ['dure lock deploy --wait 0s -- ./deploy.sh', 'exit code 1 if the lock is taken'],
    ['dure lock gpu --permits 4 -- python train.py', 'a semaphore: four at a time'],
    ['dure lock list', 'list holders and waiters'],
  ])
    .argument('<name>')
    .argument('<program...>', 'the program and its arguments, after --')
    .description('run a program while holding a lock')
    .option(
      '--wait <duration>',
      'how long to wait for the lock, such as 0s, 30s or 5m (default: no limit)',
      duration,
    )
    .option('--permits <number>', 'maximum number of concurrent holders', wholeNumber(1, 1_000), 1)
    .action((name, words, _own, command) => runLocked(context, name, words, command.optsWithGlobals()))
  lock
    .command('list')
    .description('list the holders and waiters of each lock')
    .action((_own, command) => showLocks(context, command.optsWithGlobals(), 'lock'))
}

async function runLocked(
  context: CommandContext,
  name: string,
  argv: readonly string[],
  options: LockOptions,
): Promise<void> {
  const { interrupted } = context.shell
  await withStore(context, options, 'lock', async (store) => {
    const dure = new Dure(store)
    const { permits, wait: waitMs } = options
    await dure.lock(
      name,
      async ({ signal, token }) => {
        const variables = { DURE_LOCK: name, DURE_TOKEN: String(token) }
        context.exitCode = await runProgram(argv, variables, { graceful: interrupted, urgent: signal })
      },
      { permits, signal: interrupted, ...(waitMs !== undefined && { waitMs }) },
    )
  })
}
