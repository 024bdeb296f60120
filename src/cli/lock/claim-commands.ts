import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { listPlaces } from './list-locks.ts'
import { runProgram } from './run-program.ts'

interface LockOptions extends GlobalOptions {
  readonly wait?: number
  readonly permits: number
}

export function addClaimCommands(program: Command, context: CommandContext): void {
  const lock = withExamples(program.command('lock'), [
    ['dure lock deploy -- ./deploy.sh', 'runs it while the lock is held'],
    ['dure lock deploy --wait 0s -- ./deploy.sh', 'only if nobody has it; else exit code 1'],
    ['dure lock gpu --permits 4 -- python train.py', 'four at a time'],
    ['dure lock list', 'who holds, who waits, since when'],
  ])
    .argument('<name>')
    .argument('<program...>', 'after --, with its arguments')
    .description('run a program while a lock is held')
    .option(
      '--wait <duration>',
      'how long to wait for others: 0s, 30s, 5m; as long as it takes unless said',
      duration,
    )
    .option('--permits <number>', 'how many may hold it at a time', wholeNumber(1, 1_000), 1)
    .action((name, words, _own, command) => runLocked(context, name, words, command.optsWithGlobals()))
  lock
    .command('list')
    .description('who holds which lock, and who waits for it')
    .action((_own, command) => listPlaces(context, command.optsWithGlobals(), 'lock'))

  withExamples(program.command('elect <name> <program...>'), [
    ['dure elect billing -- ./billing', 'started on several machines, it runs on one of them'],
  ])
    .description('run a program on one machine at a time')
    .action((name, words, _own, command) => runElected(context, name, words, command.optsWithGlobals()))
  withExamples(program.command('election'), [['dure election list', 'who leads, who stands by, since when']])
    .description('who leads')
    .command('list')
    .description('who leads, and who would be next')
    .action((_own, command) => listPlaces(context, command.optsWithGlobals(), 'election'))
}

async function runLocked(
  context: CommandContext,
  name: string,
  words: readonly string[],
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
        context.exitCode = await runProgram(words, variables, [signal, interrupted])
      },
      { permits, signal: interrupted, ...(waitMs !== undefined && { waitMs }) },
    )
  })
}

/** Until the program ends by itself, or this command is interrupted. */
async function runElected(
  context: CommandContext,
  name: string,
  words: readonly string[],
  options: GlobalOptions,
): Promise<void> {
  const { interrupted } = context.shell
  const { stderr } = context.styles
  await withStore(context, options, 'elect', async (store) => {
    const { promise: ended, resolve, reject } = withResolvers<number>()
    const candidate = new Dure(store).elect(
      name,
      async ({ signal, token }) => {
        say(context, `${stderr('good', 'leads')}  "${name}" runs here`)
        const code = await runProgram(words, { DURE_ELECTION: name, DURE_TOKEN: String(token) }, [signal])
        if (signal.aborted && !interrupted.aborted) {
          return say(context, `${stderr('warn', 'lost')}   "${name}" may run elsewhere: standing by`)
        }
        resolve(code)
      },
      { onError: reject },
    )
    const onInterrupt = (): void => void candidate.close().then(() => resolve(exitCodes.interrupted), reject)
    interrupted.addEventListener('abort', onInterrupt, { once: true })
    say(context, stderr('quiet', `stands by for "${name}"`))
    try {
      context.exitCode = await ended
    } finally {
      interrupted.removeEventListener('abort', onInterrupt)
      await candidate.close()
    }
    if (interrupted.aborted) throw new DureError('aborted', 'interrupted')
  })
}
