import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { showDatabases } from './show-databases.ts'
import { showPending } from './show-pending.ts'

export function addDatabaseCommand(program: Command, context: CommandContext): void {
  const database = withExamples(program.command('database'), [
    ['dure database status', 'databases that programs use, and which server answers their reads'],
    ['dure database status postgres://app@db1/shop postgres://app@db2/shop', 'asks these servers themselves'],
    ['dure database pending', 'transactions that are not finished in each of their databases'],
    ['dure database pending shop=postgres://app@db1/shop bank=mariadb://app@db2/bank --finish', ''],
  ]).description('SQL databases: their replicas, and transactions over several of them')
  database
    .command('status [url...]')
    .description(
      'role, position and lag of each server, and reads that it has answered; passwords are read from PGPASSWORD and MYSQL_PWD',
    )
    .action((urls, _own, command) => showDatabases(context, urls, command.optsWithGlobals()))
  database
    .command('pending [name=url...]')
    .description(
      'transactions over several databases that are not finished in each of them; passwords are read from PGPASSWORD and MYSQL_PWD',
    )
    .option('--finish', 'commits or rolls back in these databases, as it was decided')
    .option('--restored', 'with --finish: also the transactions of the store that this one was restored from')
    .action((named, _own, command) => showPending(context, named, command.optsWithGlobals()))
}
