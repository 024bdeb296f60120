import type { Command } from 'commander'
import { type CommandContext, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { renderTable } from '../output/table.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { writeFirstUser } from './first-user.ts'
import { addUser, changeUser, listUsers, removeUser, renewToken, type UserOptions } from './manage-users.ts'
import { showAudit } from './show-audit.ts'

export function addUserCommands(program: Command, context: CommandContext): void {
  const user = withExamples(program.command('user'), [
    ['dure user add billing --role "writer:accounts/*" --role "reader:config/*"', 'prints its token, once'],
    ['dure user change billing --role "reader:accounts/*"', 'counts at once, on all nodes'],
    ['dure user change billing --per-second 500 --bytes-per-second 1000000', 'limits at each node'],
    ['dure user renew billing', 'another token; the old one is good for nothing'],
    ['dure user list', ''],
  ]).description('who may do what: add, change, renew, remove, list')
  const withRoles = (command: Command): Command =>
    command
      .option('--role <role>', 'what it may do; several times for more (dure role list)', gather, [])
      .option(
        '--per-second <requests>',
        'how often it may ask each node; 0 for any',
        wholeNumber(0, 1_000_000),
      )
      .option(
        '--bytes-per-second <bytes>',
        'keys and values, read and written at each node; 0 for any',
        wholeNumber(0, 999_999_999),
      )
      .option('--watches <number>', 'open at each node; 0 for any', wholeNumber(0, 1_000_000))
      .option('--connections <number>', 'to each node; 0 for any', wholeNumber(0, 1_000_000))
  withRoles(user.command('add <name>'))
    .description('add a user, and print its token')
    .action((name, own: UserOptions, command) => addUser(context, name, own, command.optsWithGlobals()))
  withRoles(user.command('change <name>'))
    .description('give a user other roles, or other limits')
    .action((name, own: UserOptions, command) => changeUser(context, name, own, command.optsWithGlobals()))
  user
    .command('first <name>')
    .description(
      'before a cluster starts: print the token of an administrator, and write a file for --first-user',
    )
    .option('--out <file>', 'where to write it', 'first-user.json')
    .action((name, own, command) => writeFirstUser(context, name, own.out, command.optsWithGlobals()))
  user
    .command('renew <name>')
    .description('print another token; the old one ends now')
    .action((name, _own, command) => renewToken(context, name, command.optsWithGlobals()))
  user
    .command('remove <name>')
    .description('shut a user out, now')
    .action((name, _own, command) => removeUser(context, name, command.optsWithGlobals()))
  user
    .command('list')
    .description('all users and their roles')
    .action((_own, command) => listUsers(context, command.optsWithGlobals()))

  withExamples(program.command('audit'), [
    ['dure audit --follow', 'who did what to the cluster, and what was refused, as it happens'],
    ['dure audit --refused --limit 10', ''],
  ])
    .description('what was refused, and who changed users, members and keyspaces, in the last 30 days')
    .option('--follow', 'go on as more happens')
    .option('--refused', 'only what was refused')
    .option('--limit <number>', 'how many of the past', wholeNumber(1, 100_000), 100)
    .action((_own, command) => showAudit(context, command.optsWithGlobals()))

  withExamples(program.command('role'), [['dure role list', 'what a user can be given']])
    .description('what there is to give to a user')
    .command('list')
    .description('all roles')
    .action((_own, command) => listRoles(context, command.optsWithGlobals()))
}

const gather = (role: string, before: readonly string[]): readonly string[] => [...before, role]

const ROLES = [
  ['watcher:accounts/*', 'watches the changes of a keyspace, and cannot get or list its keys'],
  ['reader:accounts/*', 'reads, lists and watches a keyspace; reader:* all keyspaces'],
  ['writer:accounts/eu-*', 'changes them as well; here the keys that begin with eu-'],
  ['publisher:orders', 'publishes to a topic, and can neither read nor delete its events'],
  ['consumer:orders', 'reads a topic, and subscribes in consumer groups'],
  ['writer:+topic/orders', 'does both, and trims the topic'],
  ['writer:+outbox/*', 'relays the events of transactions to Kafka'],
  ['worker:mail', 'adds jobs to a queue, and runs them'],
  ['locker:deploy', 'takes the lock, or joins the election, of this name; deploy* for a prefix'],
  ['writer:+saga/trip', 'starts and runs a saga, and sends it messages; a child saga needs its own role'],
  ['writer:+schedule/tick', 'runs or removes a schedule or a reconciliation'],
  ['writer:+stream/carts', 'decides, loads and subscribes in an event store'],
  ['writer:+projection/totals', 'runs and reads a projection; its source needs a reader role'],
  ['reader:+saga/trip', 'only reads a saga; likewise +topic, +queue, +schedule, +stream and +projection'],
  ['reserver', 'calls dure.reserve'],
  ['participant', 'takes part in reservations'],
  ['writer:+request/*', 'runs the idempotent() middleware'],
  ['writer:+service/billing', 'registers as an instance of a service, and calls it'],
  ['caller:billing', 'only calls a service'],
  ['writer:+two-phase/*', 'runs transactions over joined databases'],
  ['writer:+database/*', 'reports the servers of replicated databases'],
  ['writer:+shards/shop', 'uses and rebalances a sharded database'],
  ['linker:catalogue', 'is a linked cluster, which copies this keyspace here'],
  ['viewer', 'sees metrics, traces and the page of a node, with locks, queues and dead letters'],
  ['tracer', 'sends traces'],
  ['operator:members', 'adds, promotes and removes members'],
  ['operator:keyspaces', 'repairs keyspaces'],
  ['operator:faults', 'causes faults, on nodes that allow them'],
  ['operator:backup', 'takes backups, which hold all data'],
  ['operator', 'all from viewer to operator:backup'],
  ['administrator', 'does everything, and decides who may do what'],
] as const

async function listRoles(context: CommandContext, { json }: GlobalOptions): Promise<void> {
  if (json) {
    for (const [role, allows] of ROLES) await writeJson(context, { role, allows })
    return
  }
  const columns = ['ROLE', 'WHAT IT ALLOWS'].map((title) => ({ title, align: 'left' as const }))
  const rows = ROLES.map((row) => row.map((text) => ({ text })))
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}
