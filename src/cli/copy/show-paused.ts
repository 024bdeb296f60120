import { readClusterFile } from '../../cluster/local/cluster-file.ts'
import { addressesOf } from '../../cluster/local/layout.ts'
import type { Paused } from '../../cluster/node/backup/isolation.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say } from '../command-context.ts'

export interface Resumable {
  readonly kind: 'link' | 'outbox' | 'two-phase'
  readonly what: string
  /** The command that resumes the paused item. */
  readonly resume: string
}

/**
 * Lists the background work that a restore has paused (links to other clusters, the outbox relay, two-phase
 * transactions), each with the command that resumes it. `into` is a directory, or with `schema` the URL of
 * a PostgreSQL database.
 */
export function resumables({ links, outbox, twoPhase }: Paused, into: string, schema?: string): Resumable[] {
  const flag = schema === undefined ? '--directory' : '--postgres'
  const dure = schema === undefined || schema === 'dure' ? 'dure' : `DURE_POSTGRES_SCHEMA=${schema} dure`
  const cluster = links.length > 0 ? readClusterFile(into) : undefined
  const peers = cluster === undefined ? 'HOST:PORT' : addressesOf(cluster).map(({ peer }) => peer)
  const found = links.map(
    ({ keyspace, own, other, addresses }): Resumable => ({
      kind: 'link',
      what: `the link of ${keyspace} with ${other}`,
      resume: `dure link resume ${own}=${peers} ${other}=${addresses} --keyspace ${keyspace}`,
    }),
  )
  if (outbox) {
    const resume = `${dure} outbox resume ${flag} ${into}`
    found.push({ kind: 'outbox', what: 'the outbox relay to Kafka', resume })
  }
  if (twoPhase) {
    const resume = `${dure} database pending NAME=URL … --finish --restored ${flag} ${into}`
    found.push({ kind: 'two-phase', what: "recovery of the original's two-phase transactions", resume })
  }
  return found
}

export function showPaused(
  context: CommandContext,
  paused: readonly Resumable[],
  heading = 'The copy is isolated from production. Resume these only if it replaces the original:',
): void {
  if (paused.length === 0) return
  const { stderr } = context.styles
  say(context, `\n${heading}\n`)
  for (const { what, resume } of paused) {
    say(context, `${stderr('warn', 'paused')}    ${printable(what)}`)
    say(context, `          ${stderr('quiet', printable(resume))}`)
  }
}
