import type { Command } from 'commander'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { writeFirstUser } from './first-user.ts'
import { addUser, changeUser, listUsers, removeUser, renewToken, type UserOptions } from './manage-users.ts'
import { roleDescriptions } from './role-descriptions.ts'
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

async function listRoles(context: CommandContext, { json }: GlobalOptions): Promise<void> {
  const roles = Object.values(roleDescriptions).flat()
  if (json) {
    for (const { role, allows } of roles) await writeJson(context, { role, allows })
    return
  }
  const columns = ['ROLE', 'WHAT IT ALLOWS'].map((title) => ({ title, align: 'left' as const }))
  const rows = roles.map(({ role, allows }) => [{ text: role }, { text: allows }])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}
