import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { showProjections } from './list-projections.ts'

export function addProjectionCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('projection'), [
    ['dure projection list', 'which version readers see, and how far it is behind'],
  ])
    .description('rows that are made from events')
    .command('list')
    .description('each version: whether readers see it, and how many events it is behind')
    .action((_own, command) => showProjections(context, command.optsWithGlobals()))
}
