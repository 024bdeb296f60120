import type { Command } from 'commander'
import { type LostPartition, recoverKeyspace } from '../../cluster/client/partitions/recover-keyspace.ts'
import { withoutUndefined } from '../../foundation/without-undefined.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import type { GlobalOptions } from '../options.ts'
import { wholeNumber } from '../parse/arguments.ts'

interface RecoverFlags extends GlobalOptions {
  readonly partition?: readonly number[]
  readonly allowEmpty?: boolean
  readonly plan?: boolean
  readonly yes?: boolean
}

/** `dure keyspace recover`. */
export function addRecoverCommand(keyspace: Command, context: CommandContext): void {
  keyspace
    .command('recover <name>')
    .description(
      'continue partitions that have lost their majority from their best replicas; may lose writes',
    )
    .option('--plan', 'show what may be lost, and change nothing')
    .option(
      '--partition <number>',
      'recover only this partition; may be repeated',
      (given, before: readonly number[] = []) => [...before, wholeNumber(1, 1e9)(given)],
    )
    .option('--allow-empty', 'restart a partition that has no surviving replica, without its keys')
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => recover(context, name, command.optsWithGlobals()))
}

async function recover(context: CommandContext, name: string, options: RecoverFlags): Promise<void> {
  const { partition: partitions, allowEmpty, plan: dryRun = false, yes, json, timeoutMs } = options
  const confirm = async (lost: readonly LostPartition[]): Promise<void> => {
    say(context, renderPlan(lost, context.styles.stderr))
    say(context, 'A transaction over several partitions may remain partly applied.')
    say(context, 'If you can start the missing nodes, do that instead: it loses nothing.')
    await confirmRemoval(context, { name, effect: 'permanently discards the missing replicas', yes })
    say(context, context.styles.stderr('quiet', 'fencing the old replicas (11 s), then copying the rows'))
  }
  const given = { partitions, allowEmpty, dryRun, confirm, timeoutMs, signal: context.shell.interrupted }
  const lost = await withOperatorStore(context, options, 'keyspace recover', (store) =>
    recoverKeyspace({ store, runtime: nodeTime }, name, withoutUndefined(given)),
  )
  if (json) {
    const rows = lost.map(({ lastVersion, isOutdated, ...row }) => ({
      ...row,
      last_version: lastVersion,
      outdated: isOutdated,
    }))
    return writeJson(context, { name, recovered: !dryRun, partitions: rows })
  }
  if (lost.length === 0) return say(context, `nothing to recover in ${name}`)
  if (dryRun) return writeData(context, renderPlan(lost, context.styles.stdout))
  const done = context.styles.stderr('good', 'done')
  say(
    context,
    `${done}  ${name}: the recovered partitions serve again, and regain their replicas in the background`,
  )
}

function renderPlan(lost: readonly LostPartition[], style: CommandContext['styles']['stdout']): string {
  const columns = ['PARTITION', 'MISSING NODES', 'SURVIVOR', 'LOSES'].map(
    (title) => ({ title, align: 'left' }) as const,
  )
  const rows = lost.map(({ partition, missing, survivor, lastVersion, isOutdated }) => {
    const replica = survivor === null ? 'none' : `node ${survivor}${isOutdated ? ' (outdated)' : ''}`
    const loss = survivor === null ? 'all keys' : `any writes after version ${lastVersion}`
    return [`${partition}`, missing.join(', '), replica, loss].map((text) => ({ text }))
  })
  return renderTable(columns, rows, style)
}
