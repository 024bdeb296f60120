import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { showServiceGraph } from '../trace/show-service-graph.ts'
import { listServices } from './list-services.ts'
import { runService } from './run-service.ts'

export function addServiceCommands(program: Command, context: CommandContext): void {
  const service = withExamples(program.command('service'), [
    ['dure service list', 'who serves what, where, and since when'],
    ['dure service graph', 'who calls whom, how often, how fast'],
    ['dure service run payments -- node payments.js', 'starts it again when it ends with an error'],
    [
      'dure service run payments --url http://127.0.0.1:3000 -- ./payments',
      'also lists it while it answers there',
    ],
  ]).description('processes that others find by a name')
  service
    .command('list')
    .description('who serves what, where, and since when')
    .action((_own, command) => listServices(context, command.optsWithGlobals()))
  service
    .command('graph')
    .description(
      'which service calls which, how often, how many of the calls failed and how long they take, by the traces that they send',
    )
    .action((_own, command) => showServiceGraph(context, command.optsWithGlobals()))
  service
    .command('run <name> <program...>')
    .description('run a program, and start it again when it ends with an error or answers no more')
    .option('--url <url>', 'where it answers, for a program that does not register itself')
    .option('--allow-faults', 'let dure chaos kill, pause and slow it down')
    .action((name, words, _own, command) => runService(context, name, words, command.optsWithGlobals()))
}
