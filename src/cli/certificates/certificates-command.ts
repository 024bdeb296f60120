import type { Command } from 'commander'
import { DureError } from '../../foundation/errors.ts'
import { type CommandContext, say } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { createCertificates } from './create-certificates.ts'

interface CreateOptions {
  readonly nodes: number
  readonly hosts: readonly string[]
  readonly users: readonly string[]
  readonly days: number
  readonly out: string
}

export function addCertificatesCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('certificates'), [
    [
      'dure certificates create --nodes 3 --hosts a.example,b.example,c.example',
      'for three nodes and their clients',
    ],
  ])
    .description('who may talk to the nodes of a cluster')
    .command('create')
    .description('write an authority, and a certificate for each node and for clients; again to renew them')
    .option('--nodes <number>', 'how many nodes there are', wholeNumber(1, 1_000), 3)
    .option('--hosts <names>', 'where each of them serves HTTP, between commas', names, [])
    .option('--users <names>', 'users that show a certificate in place of a token, between commas', names, [])
    .option('--days <number>', 'how long the certificates are good', wholeNumber(1, 3_650), 365)
    .option('--out <path>', 'where they are written', './certificates')
    .action((own: CreateOptions) => create(context, own))
}

const names = (text: string): string[] => text.split(',').map((name) => name.trim())

function create(context: CommandContext, { nodes, hosts, users, days, out: directory }: CreateOptions): void {
  if (hosts.length > 0 && hosts.length !== nodes) {
    throw new DureError(
      'invalid',
      `there are ${nodes} nodes and ${hosts.length} hosts: name one for each node, or none`,
    )
  }
  const { isRenewal, names } = createCertificates({ directory, nodes, hosts, users, days })
  const { stderr } = context.styles
  say(
    context,
    `${stderr('good', isRenewal ? 'renewed' : 'created')}  ${names.join(', ')} in ${directory}, good for ${days} days`,
  )
  say(
    context,
    `Each node needs authority.crt and its own two files, each program authority.crt and a token (dure user add). Administrators use client.crt and client.key.`,
  )
  if (!isRenewal) say(context, `Keep authority.key where no node is: whoever has it can let anybody in.`)
}
