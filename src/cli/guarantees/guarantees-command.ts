import type { Command } from 'commander'
import { DureError } from '../../foundation/errors.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { Progress } from '../output/progress.ts'
import { wholeNumber } from '../parse/arguments.ts'

export function addGuaranteesCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('guarantees'), [
    ['dure guarantees', 'simulate each kind under faults, and print a table'],
    ['dure guarantees --seeds 10 > guarantees.md', ''],
  ])
    .description('verify the guarantees of each kind of keyspace')
    .option(
      '--seeds <count>',
      'number of simulations that each guarantee must pass',
      wholeNumber(1, 100_000),
      1,
    )
    .action((_own, command: Command) => guarantees(context, command.optsWithGlobals()))
}

async function guarantees(
  context: CommandContext,
  { seeds, json }: GlobalOptions & { readonly seeds: number },
): Promise<void> {
  const { measureGuarantees } = await import('./measure-guarantees.ts')
  const { renderGuarantees } = await import('./render-guarantees.ts')
  const progress = new Progress(context.shell.stderr)
  const cells = await measureGuarantees({
    seeds,
    signal: context.shell.interrupted,
    onProgress: (done, all) => progress.update(() => `${done} of ${all} cells`),
  })
  progress.finish(`${cells.length} cells from ${cells.reduce((sum, { runs }) => sum + runs, 0)} simulations`)
  if (context.shell.interrupted.aborted) throw new DureError('aborted', 'interrupted')
  if (json) for (const cell of cells) await writeJson(context, cell)
  else await writeData(context, renderGuarantees(cells, seeds))
  for (const { kind, level, outcome, seed, reason, isExpected } of cells) {
    if (isExpected) continue
    context.exitCode = exitCodes.no
    say(
      context,
      `unexpected: ${level} on ${kind} is ${outcome} in seed ${seed}${reason ? `: ${reason}` : ''}`,
    )
  }
}
