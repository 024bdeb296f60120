import type { Command } from 'commander'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { writeFirstUser } from './first-user.ts'
import { addUser, changeUser, listUsers, removeUser, renewToken, type UserOptions } from './manage-users.ts'
import { showAudit } from './show-audit.ts'

export function addUserCommands(program: Command, context: CommandContext): void {
  const user = withExamples(program.command('user'), [
    ['dure user add billing --role "writer:accounts/*" --role "reader:config/*"', 'prints its token, once'],
    ['dure user change billing --role "reader:accounts/*"', 'takes effect immediately'],
    ['dure user change billing --per-second 500 --bytes-per-second 1000000', 'rate limits, per node'],
    ['dure user renew billing', 'rotate the token'],
    ['dure user list', ''],
  ]).description('manage users, tokens and rate limits')
  const withRoles = (command: Command): Command =>
    command
      .option('--role <role>', 'role to grant; may be repeated (see dure role list)', gather, [])
      .option(
        '--per-second <requests>',
        'request rate limit per node; 0 means unlimited',
        wholeNumber(0, 1_000_000),
      )
      .option(
        '--bytes-per-second <bytes>',
        'limit on bytes of keys and values read and written per node; 0 means unlimited',
        wholeNumber(0, 999_999_999),
      )
      .option(
        '--watches <number>',
        'maximum open watches per node; 0 means unlimited',
        wholeNumber(0, 1_000_000),
      )
      .option(
        '--connections <number>',
        'maximum connections per node; 0 means unlimited',
        wholeNumber(0, 1_000_000),
      )
  withRoles(user.command('add <name>'))
    .description('add a user, and print its token')
    .action((name, own: UserOptions, command) => addUser(context, name, own, command.optsWithGlobals()))
  withRoles(user.command('change <name>'))
    .description('change the roles or limits of a user')
    .action((name, own: UserOptions, command) => changeUser(context, name, own, command.optsWithGlobals()))
  user
    .command('first <name>')
    .description(
      'create the first administrator before a cluster starts: print its token, and write a file for --first-user',
    )
    .option('--out <file>', 'output file', 'first-user.json')
    .action((name, own, command) => writeFirstUser(context, name, own.out, command.optsWithGlobals()))
  user
    .command('renew <name>')
    .description('print a new token, and revoke the old one immediately')
    .action((name, _own, command) => renewToken(context, name, command.optsWithGlobals()))
  user
    .command('remove <name>')
    .description('delete a user, and close its connections')
    .action((name, _own, command) => removeUser(context, name, command.optsWithGlobals()))
  user
    .command('list')
    .description('list users with their roles and limits')
    .action((_own, command) => listUsers(context, command.optsWithGlobals()))

  withExamples(program.command('audit'), [
    ['dure audit --follow', 'stream administrative changes and refused requests'],
    ['dure audit --refused --limit 10', ''],
  ])
    .summary('show the audit log')
    .description('show refused requests and changes to users, members and keyspaces from the last 30 days')
    .option('--follow', 'keep printing new records')
    .option('--refused', 'show only refused requests')
    .option('--limit <number>', 'number of past records', wholeNumber(1, 100_000), 100)
    .action((_own, command) => showAudit(context, command.optsWithGlobals()))

  withExamples(program.command('role'), [['dure role list', 'every role, and what it allows']])
    .description('list the roles that users can have')
    .command('list')
    .description('list all roles and what they allow')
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
  ['writer:+limiter/api', 'takes from a rate limiter, and resets its keys'],
  ['writer:+blob/models', 'stores, reads and deletes blobs'],
  ['writer:+cache/answers', 'reads, computes and deletes the values of a cache'],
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
  ['operator:members', 'changes members and maintenance mode'],
  ['operator:keyspaces', 'repairs keyspaces, and deletes those that it may write'],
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
