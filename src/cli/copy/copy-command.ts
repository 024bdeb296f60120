import type { Command } from 'commander'
import { DureError } from '../../foundation/errors.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { parseAddress, type StoreAddress } from '../../transfer/copy/addresses.ts'
import type { CommandContext } from '../command-context.ts'
import { allowDuplicatesOption } from '../index/index-checks.ts'
import { copyKeyspace, isKeyspaceCopy } from '../keyspace/copy-keyspace.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { secretUrl, wholeNumber } from '../parse/arguments.ts'
import { type TargetOptions, targetOf, withTargetOptions } from './target-options.ts'

interface CopyCommandOptions extends GlobalOptions, TargetOptions {
  readonly from?: string
  readonly to?: string
  readonly fromSchema?: string
  readonly fromPrefix?: string
  readonly allowNested?: boolean
  readonly dropTtls?: boolean
  readonly allowDuplicates?: boolean
  readonly waitMs: number
  readonly allowConnected?: boolean
  readonly seal?: boolean
  readonly rehearsal?: boolean
  readonly unseal?: boolean
  readonly force?: boolean
}

export function addCopyCommand(program: Command, context: CommandContext): void {
  const command = withExamples(program.command('copy'), [
    ['dure copy --from ./data --to postgres://app@127.0.0.1/shop', 'from one process to PostgreSQL'],
    ['dure copy --from postgres://app@127.0.0.1/shop --to ./new', 'then: dure up --directory ./new'],
    ['dure copy --from env:OLD_URL --to env:NEW_URL --seal', 'from PostgreSQL, while programs still run'],
    ['dure copy --from env:OLD_URL --to ./trial --rehearsal', 'the PostgreSQL source stays open'],
    ['dure copy --from http://10.0.0.5:8080 --to ./data --embedded', 'from a cluster to one process'],
    ['dure copy --from etcd://10.0.0.5:2379 --to ./new --nodes 3', 'from etcd to a cluster'],
    ['dure copy --keyspace carts --to-keyspace carts-2', 'into another kind of keyspace, in the same store'],
  ])
    .description('move a whole store to a directory, a new cluster or PostgreSQL, or copy a keyspace')
    .option(
      '--from <store>',
      'a directory, postgres://…, http://host:port,…, etcd://host:port,… or env:NAME',
      secretUrl(context),
    )
    .option('--to <store>', 'an empty directory, postgres://… or env:NAME', secretUrl(context))
    .option('--to-keyspace <name>', 'copy --keyspace into this keyspace of the same store')
    .option('--drop-ttls', 'with --to-keyspace: make every key permanent')
    .addOption(allowDuplicatesOption())
  withTargetOptions(command)
    .option('--from-schema <name>', 'schema of a PostgreSQL source (default: dure)')
    .option('--from-prefix <prefix>', 'keyPrefix of an etcd source')
    .option('--allow-nested', 'copy from etcd although another store has a longer keyPrefix')
    .option(
      '--wait-ms <ms>',
      'how long to wait for the leases of stopped programs to expire',
      wholeNumber(0, 3_600_000),
      20_000,
    )
    .option('--allow-connected', 'copy although programs are connected; a write still fails the copy')
    .option('--seal', 'seal a PostgreSQL source although programs still use it')
    .option('--rehearsal', 'leave a PostgreSQL source open, instead of sealing it')
    .option('--unseal', 'copy nothing, and open the sealed store of --from again')
    .option('--force', 'with --unseal: also if the copy has finished')
    .action(() =>
      isKeyspaceCopy(command) ? copyKeyspace(context, command) : copy(context, command.optsWithGlobals()),
    )
}

async function copy(context: CommandContext, options: CopyCommandOptions): Promise<void> {
  if (options.unseal) return unseal(context, options)
  if (options.force) throw new DureError('invalid', '--force applies only to --unseal: omit it')
  if (options.from === undefined || options.to === undefined) {
    const example = 'dure copy --from ./data --to postgres://app@127.0.0.1/shop'
    throw new DureError('invalid', `copy needs both --from and --to, for example: ${example}`)
  }
  if (options.allowDuplicates)
    throw new DureError('invalid', '--allow-duplicates applies only to --to-keyspace: omit it')
  if (options.dropTtls) throw new DureError('invalid', '--drop-ttls applies only to --to-keyspace: omit it')
  const from = parseAddress('--from', options.from)
  checkSealFlags(from, options)
  const target = targetOf('--to', options.to, options)
  // Imported lazily, because it loads the storage engines.
  const { runCopy } = await import('./run-transfer.ts')
  await runCopy(context, from, target, options)
}

async function unseal(context: CommandContext, options: CopyCommandOptions): Promise<void> {
  if (options.from === undefined || options.to !== undefined || options.seal || options.rehearsal) {
    const example = 'dure copy --from postgres://app@127.0.0.1/shop --unseal'
    throw new DureError(
      'invalid',
      `--unseal needs --from, without --to, --seal and --rehearsal, for example: ${example}`,
    )
  }
  const from = parseAddress('--from', options.from)
  checkSealFlags(from, options)
  const { unsealSource } = await import('./seal-source.ts')
  await unsealSource(context, from, options)
}

function checkSealFlags(from: StoreAddress, options: CopyCommandOptions): void {
  const [flag, other] = (['seal', 'rehearsal', 'unseal'] as const).filter((name) => options[name])
  if (other !== undefined) refuseArgument(`--${flag} and --${other} contradict each other`, 'use one of them')
  if (from.kind !== 'postgres' && flag !== undefined)
    refuseArgument(
      `--${flag} applies only to a PostgreSQL source`,
      'omit it, and stop the programs that use the source before you copy it',
    )
  if (from.kind === 'postgres' && flag === undefined && options.allowConnected)
    refuseArgument(
      'the copy seals its source, which also stops the programs that --allow-connected accepts',
      'add --seal to stop them, or --rehearsal to leave the source open',
    )
}
