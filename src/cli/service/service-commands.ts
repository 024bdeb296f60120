import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { showServiceGraph } from '../trace/show-service-graph.ts'
import { listServices } from './list-services.ts'
import { runService } from './run-service.ts'

export function addServiceCommands(program: Command, context: CommandContext): void {
  const service = withExamples(program.command('service'), [
    ['dure service list', 'the registered instances of each service'],
    ['dure service graph', 'call counts, errors and latency'],
    ['dure service run payments -- node payments.js', 'restart the program when it fails'],
    [
      'dure service run payments --url http://127.0.0.1:3000 -- ./payments',
      'also register and health-check it',
    ],
  ]).description('list, graph and supervise services')
  service
    .command('list')
    .description('list the registered instances of each service, and the services that are down')
    .option('--down', 'list the services that are down instead')
    .action((_own, command) => listServices(context, command.optsWithGlobals()))
  service
    .command('graph')
    .description('show the calls between services, with counts, errors and latency, from their traces')
    .action((_own, command) => showServiceGraph(context, command.optsWithGlobals()))
  service
    .command('run <name> <program...>')
    .description('run a program, and restart it when it fails or stops responding')
    .option('--url <url>', 'URL to health-check and register, for a program that does not register itself')
    .option('--allow-faults', 'let dure chaos kill, pause and slow it down')
    .action((name, words, _own, command) => runService(context, name, words, command.optsWithGlobals()))
}
