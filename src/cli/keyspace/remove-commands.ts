import type { Command } from 'commander'
import { checkRemovable, clearKeyspace, deleteKeyspace, keyspaceExists } from '../../blocks/keyspace/admin.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'

const actions = {
  clear: {
    description: 'delete all keys of a keyspace, and keep its settings and indexes',
    effect: (name: string) => `permanently deletes all keys of the keyspace ${name}`,
    run: clearKeyspace,
    result: 'cleared',
  },
  delete: {
    description: 'delete a keyspace with its keys, settings and indexes',
    effect: (name: string) => `permanently deletes the keyspace ${name} with its keys, settings and indexes`,
    run: deleteKeyspace,
    result: 'deleted',
  },
} as const

/** `dure keyspace clear` and `dure keyspace delete`. */
export function addRemoveCommands(keyspace: Command, context: CommandContext): void {
  for (const action of ['clear', 'delete'] as const) {
    keyspace
      .command(`${action} <name>`)
      .description(actions[action].description)
      .option('--yes', 'do not ask for confirmation')
      .action((name, _own, command) => remove(context, action, name, command.optsWithGlobals()))
  }
}

function remove(
  context: CommandContext,
  action: keyof typeof actions,
  name: string,
  options: GlobalOptions & { readonly yes?: boolean },
): Promise<void> {
  const { effect, run, result } = actions[action]
  const call = { timeoutMs: options.timeoutMs, signal: context.shell.interrupted }
  return withStore(context, options, `keyspace ${action}`, async (store) => {
    await checkRemovable(store, name, action, call)
    // `eraseRange` is the remedy for a keyspace with too many tombstones to be read, so `clear` must not read it first.
    const isBlind = action === 'clear' && store.eraseRange !== undefined
    if (!isBlind && !(await keyspaceExists(store, name, call))) {
      // A missing keyspace is a failure only for `delete`. For `clear`, it counts as already empty.
      if (action === 'delete') context.exitCode = exitCodes.no
      if (options.json) return writeJson(context, { name, [result]: false })
      return say(context, `nothing to ${action}: the keyspace ${name} has no keys and no settings`)
    }
    await confirmRemoval(context, { name, effect: effect(name), yes: options.yes })
    await run({ store, runtime: nodeTime }, name, call)
    if (options.json) return writeJson(context, { name, [result]: true })
    say(context, `${context.styles.stderr('good', 'done')}  keyspace ${name} was ${result}`)
  })
}
