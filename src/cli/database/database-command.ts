import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { secretUrl } from '../parse/arguments.ts'
import { showDatabases } from './show-databases.ts'
import { showPending } from './show-pending.ts'

export function addDatabaseCommand(program: Command, context: CommandContext): void {
  const database = withExamples(program.command('database'), [
    ['dure database status', 'databases in use, and the reads that each server handles'],
    ['dure database status postgres://app@db1/shop postgres://app@db2/shop', 'query these servers directly'],
    ['dure database pending', 'unfinished two-phase transactions'],
    ['dure database pending shop=postgres://app@db1/shop bank=mariadb://app@db2/bank --finish', ''],
  ]).description('inspect SQL replicas and two-phase transactions')
  database
    .command('status [url...]')
    .description(
      'show the role, position, lag and read count of each server; a URL may be env:NAME, or use PGPASSWORD or MYSQL_PWD',
    )
    .action((urls, _own, command) =>
      showDatabases(context, urls.map(secretUrl(context)), command.optsWithGlobals()),
    )
  database
    .command('pending [name=url...]')
    .description(
      'list unfinished two-phase transactions; a URL may be env:NAME, or use PGPASSWORD or MYSQL_PWD',
    )
    .option('--finish', 'commit or roll back in the named databases, according to the recorded decision')
    .option(
      '--forget <id>',
      'stop reporting a decided transaction, after you have checked it in every database',
    )
    .option(
      '--restored',
      'with --finish: also resolve transactions of the store that this one was restored from',
    )
    .action((named, _own, command) => showPending(context, named, command.optsWithGlobals()))
}
