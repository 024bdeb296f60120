import { type Command, Option } from 'commander'
import { latencyDistributions } from '../../proof/maelstrom/network/latency.ts'
import { topologyNames } from '../../proof/maelstrom/network/topology.ts'
import { workloadDescriptions } from '../../proof/maelstrom/workloads/described.ts'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import type { TestCommandOptions } from './run-test.ts'
import {
  availability,
  concurrency,
  faultList,
  modelList,
  nemesisKinds,
  notNegative,
  positive,
} from './test-options.ts'

const SEED_MAX = 999_999_999

export function addMaelstromCommand(program: Command, context: CommandContext): void {
  const maelstrom = program
    .command('maelstrom')
    .description('test any program that speaks the Maelstrom protocol')
  addTestCommand(maelstrom, context)
  addNodeCommand(maelstrom, context)
}

function addNodeCommand(maelstrom: Command, { shell }: CommandContext): void {
  withExamples(maelstrom.command('node'), [
    ['dure maelstrom test -w lin-kv --bin npx -- dure maelstrom node', 'test Dure’s own store'],
    ['maelstrom test -w lin-kv --bin npx … -- dure maelstrom node', 'with the original Maelstrom'],
  ])
    .description(
      'run Dure’s store as a Maelstrom node, for the workloads lin-kv, txn-list-append and txn-rw-register',
    )
    .configureHelp({ showGlobalOptions: false })
    .option(
      '--data <path>',
      'directory for data that survives a kill (default: $DURE_NODE_DIRECTORY, else a temporary one)',
    )
    .action(async ({ data }: { readonly data?: string }) => {
      // Imported lazily, because only this subcommand needs the storage engine.
      const { runDureNode } = await import('./run-dure-node.ts')
      const directory = data ?? shell.env.DURE_NODE_DIRECTORY
      await runDureNode({ stdin: shell.stdin, stdout: shell.stdout, directory })
    })
}

function addTestCommand(maelstrom: Command, context: CommandContext): void {
  withExamples(maelstrom.command('test'), [
    ['dure maelstrom test --workload echo --bin ./echo.py', 'check that it implements the protocol'],
    [
      'dure maelstrom test --workload lin-kv --bin ./kv.py --nemesis partition',
      'check linearizability under network partitions',
    ],
    ['dure maelstrom test --workload broadcast --bin ./node --node-count 25 --latency 100', ''],
    ['dure maelstrom test --workload lin-kv --bin node -- ./server.js --verbose', 'pass arguments'],
  ])
    .description(
      'run a program as several nodes on a simulated network, with clients and faults; exit code 0 if valid, 1 if invalid, 2 if unknown',
    )
    .configureHelp({ showGlobalOptions: false })
    .addHelpText('after', () => `\n${workloadsHelp()}`)
    .addOption(
      new Option('-w, --workload <name>', 'workload to run (listed below)')
        .choices(Object.keys(workloadDescriptions))
        .argParser((text) => text)
        .default('lin-kv'),
    )
    .requiredOption('--bin <path>', 'the program that runs a node')
    .argument('[arguments...]', 'arguments for the program, after --')
    .option('--node-count <count>', 'number of nodes, named n1, n2 and so on', wholeNumber(1, 1_000), 5)
    .addOption(
      new Option('--concurrency <clients>', 'number of clients, in total (10) or per node (4n)')
        .argParser(concurrency)
        .default((nodes: number) => nodes, '1n'),
    )
    .option('--rate <calls>', 'calls per second, across all clients', positive, 5)
    .option('--time-limit <seconds>', 'duration of the load', positive, 60)
    .option(
      '--timeout-ms <ms>',
      'timeout of a call (default: 1000, or 10 × latency if that is longer)',
      wholeNumber(1, 600_000),
    )
    .option('--latency <ms>', 'mean latency between nodes', notNegative, 0)
    .addOption(
      new Option('--latency-dist <name>', 'distribution of the latency')
        .choices(latencyDistributions)
        .default('constant'),
    )
    .option('--topology <name>', `for broadcast: ${topologyNames.join(', ')}`, 'grid')
    .option(
      '--availability <part>',
      'fraction of calls that must be acknowledged: total, or a number such as 0.99',
      availability,
    )
    .addOption(
      new Option(
        '--consistency-models <names>',
        'for transactions: comma-separated consistency models to check',
      )
        .argParser(modelList)
        .default(['strict-serializable'], 'strict-serializable'),
    )
    .option(
      '--key-count <count>',
      'for transactions and kafka: number of keys in use at a time',
      wholeNumber(1, 10_000),
    )
    .option(
      '--max-txn-length <count>',
      'for transactions: maximum number of operations',
      wholeNumber(1, 1_000),
    )
    .option(
      '--max-writes-per-key <count>',
      'for transactions and kafka: maximum writes to one key',
      wholeNumber(1, 1_000_000),
    )
    .option('--no-crash-clients', 'for kafka: do not crash clients')
    .option(
      '--nemesis <faults>',
      `comma-separated faults: ${nemesisKinds.join(', ')}; or all, or none`,
      faultList,
    )
    .option(
      '--nemesis-interval <seconds>',
      'time between faults, and duration of each (default: 10, or a quarter of the time limit if that is shorter)',
      positive,
    )
    .option(
      '--settle <seconds>',
      'wait before the final reads (default: 10 with faults, otherwise 5)',
      notNegative,
    )
    .option(
      '--seed <number>',
      'random seed for load, latencies and faults (default: random)',
      wholeNumber(0, SEED_MAX),
    )
    .option('--log-stderr', 'show what nodes write to stderr')
    .option('--log-net-send', 'show messages as they are sent')
    .option('--log-net-recv', 'show messages as they are received')
    .option('--store <path>', 'directory for test results', 'store')
    .option('--json', 'print JSON')
    .action(async (words: string[], options: TestCommandOptions, command: Command) => {
      // Imported lazily, because no other command needs the checkers of all workloads.
      const { runTest } = await import('./run-test.ts')
      await runTest(context, words, {
        ...options,
        ...(command.optsWithGlobals().json === true && { json: true }),
      })
    })
}

const workloadsHelp = (): string =>
  [
    'Workloads:',
    ...Object.entries(workloadDescriptions).map(
      ([name, description]) => `  ${name.padEnd(15)}  ${description}`,
    ),
  ].join('\n')
