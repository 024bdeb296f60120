import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { showProjections } from './list-projections.ts'

export function addProjectionCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('projection'), [
    ['dure projection list', 'the live version of each, and its lag'],
  ])
    .description('inspect projections (read models built from events)')
    .command('list')
    .description('list each version of each projection, whether it is live, and its lag in events')
    .action((_own, command) => showProjections(context, command.optsWithGlobals()))
}
