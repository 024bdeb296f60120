import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'

export function addMigrateCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('migrate'), [
    ['dure migrate --engine postgres://owner@127.0.0.1/shop', 'after an upgrade, or to create the schema'],
    ['dure migrate --connect 10.0.0.1:7001', 'a cluster whose nodes are upgraded'],
    ['dure migrate --etcd 10.0.0.1:2379 --key-prefix shop/', 'a store in etcd'],
    ['dure migrate --server a=postgres://app@one/shop --server b=…', 'all stores of openStores'],
    ['dure migrate --sql --role app > dure.sql', 'for your own migration tool'],
    ['dure migrate --sql --cassandra cassandra://10.0.0.5:9042/shop', 'the CQL for Cassandra'],
  ])
    .description("bring a store to this release's format, or create its schema")
    .option('--sql', "print the SQL of PostgreSQL's schema instead of running it")
    .option('--schema <name>', 'the name of the schema (default: DURE_POSTGRES_SCHEMA, or dure)')
    .option('--role <name>', 'also grant this PostgreSQL role the privileges to use the store')
    .option('--key-prefix <prefix>', 'the keyPrefix of a store in etcd')
    .action(async (_own, command) => {
      const { migrate } = await import('./migrate.ts')
      const isNamed = ['connect', 'etcd', 'directory', 'basePort'].some(
        (name) => program.getOptionValueSource(name) === 'cli',
      )
      await migrate(context, command.optsWithGlobals(), isNamed)
    })
}
