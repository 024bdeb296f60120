import type { Command } from 'commander'
import { checkKeyspace } from '../../blocks/keyspace/key-codec.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type CommandContext, withStore } from '../command-context.ts'
import { allowDuplicatesOption } from '../index/index-checks.ts'
import { copyAndVerify, type KeyspaceCopyOptions } from './copy-and-verify.ts'

interface Names {
  readonly from: string
  readonly to: string
}

/** `dure keyspace copy`: copies a keyspace within its store, or into Cassandra. */
export function addCopyKeyspaceCommand(keyspace: Command, context: CommandContext): void {
  keyspace
    .command('copy <name> [new-name]')
    .description('copy a keyspace to a new name or into Cassandra, and verify the copy')
    .option('--to <url>', 'cassandra://host:port,.../keyspace?copies=3 (default: the same store)')
    .option('--drop-ttls', 'make the keys with a TTL permanent')
    .addOption(allowDuplicatesOption())
    .action((from: string, to: string = from, own, command) =>
      own.to === undefined
        ? copyWithinStore(context, { from, to }, command.optsWithGlobals())
        : copyIntoCassandra(context, { from, to }, command.optsWithGlobals()),
    )
}

const hasKeyspaceFlag = (command: Command): boolean =>
  command.parent?.getOptionValueSource('keyspace') === 'cli'

/** Whether `dure copy` was asked to copy a keyspace instead of a whole store. */
export const isKeyspaceCopy = (command: Command): boolean =>
  hasKeyspaceFlag(command) || command.opts().toKeyspace !== undefined

/** `dure copy --keyspace A --to-keyspace B`: copies a keyspace into another one of the same store. */
export async function copyKeyspace(context: CommandContext, command: Command): Promise<void> {
  const options = command.optsWithGlobals<KeyspaceCopyOptions & { readonly toKeyspace?: string }>()
  const { keyspace: from, toKeyspace: to } = options
  const other = command.options.find(
    (option) =>
      option.long !== '--to-keyspace' &&
      option.long !== '--drop-ttls' &&
      option.long !== '--allow-duplicates' &&
      command.getOptionValueSource(option.attributeName()) === 'cli',
  )
  if (other !== undefined) {
    refuseArgument(
      `${other.long} is for copying a whole store, and a keyspace is copied within one store`,
      'select that store with --directory, --connect, --postgres or --etcd; dure export and dure import move one keyspace between stores, and dure keyspace copy into Cassandra',
    )
  }
  if (to === undefined || !hasKeyspaceFlag(command))
    refuseArgument(
      'copying a keyspace needs both names',
      'for example, dure copy --keyspace carts --to-keyspace carts-2',
    )
  await copyWithinStore(context, { from, to }, options)
}

async function copyWithinStore(
  context: CommandContext,
  { from, to }: Names,
  options: KeyspaceCopyOptions,
): Promise<void> {
  for (const name of [from, to]) checkKeyspace(name)
  if (from === to)
    refuseArgument(`the keyspace and its copy are both ${from}`, 'choose a new name for the copy')
  await withStore(context, options, 'copy', (store) =>
    copyAndVerify(context, { store, targetStore: store, from, to }, options),
  )
}

async function copyIntoCassandra(
  context: CommandContext,
  { from, to }: Names,
  options: KeyspaceCopyOptions & { readonly to: string },
): Promise<void> {
  for (const name of [from, to]) checkKeyspace(name)
  // Imported lazily, so that the help does not load the clients.
  const { openCassandra } = await import('../open-store.ts')
  const targetStore = await openCassandra(context.shell.env, options.to)
  try {
    await withStore(context, options, 'keyspace copy', (store) =>
      copyAndVerify(context, { store, targetStore, from, to }, options),
    )
  } finally {
    await targetStore.close({ timeoutMs: 0 })
  }
}
