import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'

interface CompareOptions extends GlobalOptions {
  readonly seeds: number
}

export function addCompareCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('compare'), [
    ['dure compare', 'fault tolerance and cost per decision, on the same seeds'],
  ])
    .description('compare consensus and commit protocols under faults')
    .option('--seeds <count>', 'number of seeds per protocol', wholeNumber(5, 10_000), 100)
    .action(async (_own, command: Command) => {
      const { compareProtocols } = await import('./compare-protocols.ts')
      const { seeds, json = false }: CompareOptions = command.optsWithGlobals()
      await compareProtocols(context, { seeds, json })
    })
}
