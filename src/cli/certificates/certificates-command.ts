import { type Command, InvalidArgumentError } from 'commander'
import { DureError } from '../../foundation/errors.ts'
import { type CommandContext, say } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'

const NODES_DEFAULT = 3

interface CreateOptions {
  readonly nodes?: number
  readonly hosts: readonly string[]
  readonly sharedHosts: readonly string[]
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
    .description('create TLS certificates for nodes and clients')
    .command('create')
    .description(
      'create a certificate authority and certificates for nodes and clients; run again to renew all',
    )
    .option(
      '--nodes <number>',
      `number of nodes (default: those in the directory, or ${NODES_DEFAULT})`,
      wholeNumber(1, 1_000),
    )
    .option('--hosts <names>', 'comma-separated HTTP host names, one per node', hostNames, [])
    .option('--shared-hosts <names>', 'HTTP host names of every node, such as a load balancer', hostNames, [])
    .option(
      '--users <names>',
      'comma-separated users who authenticate by certificate instead of a token',
      names,
      [],
    )
    .option('--days <number>', 'validity period in days', wholeNumber(1, 3_650), 365)
    .option('--out <path>', 'output directory', './certificates')
    .action((own: CreateOptions) => create(context, own))
}

const names = (text: string): string[] => text.split(',').map((name) => name.trim())

function hostNames(text: string): string[] {
  if (/[^\w\s.:*,-]/.test(text))
    throw new InvalidArgumentError('Write host names in ASCII (Punycode), or IP addresses.')
  return names(text)
}

/** Without `--nodes`, a renewal adds no node. The result is then 0, unless `--hosts` names a host for each node. */
function defaultNodes(present: number, hosts: readonly string[]): number {
  return present > 0 && (hosts.length === 0 || hosts.length === present) ? hosts.length : NODES_DEFAULT
}

async function create(context: CommandContext, options: CreateOptions): Promise<void> {
  // Imported lazily, so that the help and shell completion do not load the X.509 library.
  const { countNodes, createCertificates } = await import('./create-certificates.ts')
  const { hosts, sharedHosts, users, days, out: directory } = options
  const nodes = options.nodes ?? defaultNodes(countNodes(directory), hosts)
  if (hosts.length > 0 && hosts.length !== nodes) {
    throw new DureError(
      'invalid',
      `there are ${nodes} nodes and ${hosts.length} hosts: name one for each node, or use --shared-hosts`,
    )
  }
  const { isRenewal, names, foreign } = await createCertificates({
    directory,
    nodes,
    hosts,
    sharedHosts,
    users,
    days,
  })
  const { stderr } = context.styles
  say(
    context,
    `${stderr('good', isRenewal ? 'renewed' : 'created')}  ${names.join(', ')} in ${directory}, valid for ${days} days`,
  )
  if (foreign.length > 0) {
    const files = foreign.map((name) => `${name}.crt`).join(', ')
    say(context, `${stderr('warn', 'skipped')}  ${files}: renew with the tool that issued them`)
  }
  say(
    context,
    'Each node needs authority.crt and its own two files. Each application needs authority.crt and a token (dure user add). Administrators use client.crt and client.key.',
  )
  if (!isRenewal)
    say(
      context,
      'Keep authority.key off the nodes: anyone who has it can issue certificates for the cluster.',
    )
}
