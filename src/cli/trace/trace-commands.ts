import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { listTraces } from './list-traces.ts'
import { showTrace } from './show-trace.ts'

export function addTraceCommands(program: Command, context: CommandContext): void {
  const trace = withExamples(program.command('trace'), [
    ['dure trace list --errors', 'failed requests, and where each error originated'],
    ['dure trace list --slow', 'the slowest first'],
    ['dure trace show 4bf92f3577b3', 'the spans of one trace'],
  ]).description('list and inspect distributed traces')
  trace
    .command('list')
    .description('list the most recent traces')
    .option('--errors', 'show only failed traces, grouped by error and by outage')
    .option('--slow', 'show the slowest first')
    .action((_own, command) => listTraces(context, command.optsWithGlobals()))
  trace
    .command('show <id>')
    .description(
      'show the spans of a trace, and where its time went or its error originated; a prefix of the id is enough',
    )
    .action((id, _own, command) => showTrace(context, id, command.optsWithGlobals()))
}
