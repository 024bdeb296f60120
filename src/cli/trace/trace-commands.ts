import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { listTraces } from './list-traces.ts'
import { showTrace } from './show-trace.ts'

export function addTraceCommands(program: Command, context: CommandContext): void {
  const trace = withExamples(program.command('trace'), [
    ['dure trace list --errors', 'requests in which something failed, and where it began'],
    ['dure trace list --slow', 'the slowest first'],
    ['dure trace show 4bf92f3577b3', 'where its time went'],
  ]).description('requests across all services: list, show')
  trace
    .command('list')
    .description('the newest requests that programs have sent traces of')
    .option('--errors', 'only those in which something failed, one line for each way and for each outage')
    .option('--slow', 'the slowest first')
    .action((_own, command) => listTraces(context, command.optsWithGlobals()))
  trace
    .command('show <id>')
    .description(
      'where the time of one went or where its error began, and all of its parts; the first digits of the id are enough',
    )
    .action((id, _own, command) => showTrace(context, id, command.optsWithGlobals()))
}
