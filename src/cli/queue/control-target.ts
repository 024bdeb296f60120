import { Dure } from '../../app/dure.ts'
import type { Queue } from '../../blocks/queue/queue.ts'
import { inspectKeys } from '../../blocks/saga/inspect.ts'
import { assert } from '../../foundation/assert.ts'
import { internal } from '../../foundation/internal.ts'
import type { LogFields } from '../../foundation/logger.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

export type Kind = 'queue' | 'saga'

/** The queue or saga that a command controls. */
export interface Target {
  readonly kind: Kind
  readonly name: string
}

export const KEY_CHARACTERS_MAX = 64

export const sayWarning = (context: CommandContext, message: string): void =>
  say(context, context.styles.stderr('warn', printable(message)))

/** Opens the target. The library's warnings are printed after `run` has ended, with a flag in place of its method. */
export async function withTarget<Result>(
  context: CommandContext,
  { kind, name }: Target,
  options: GlobalOptions,
  run: (
    block: Pick<Queue<unknown>, 'pause' | 'resume' | 'key'>,
    keys: ReturnType<typeof inspectKeys>,
    store: KeyValueStore,
  ) => Promise<Result>,
): Promise<Result> {
  const warnings: string[] = []
  const warn = (_fields: LogFields, message: string): void =>
    void warnings.push(message.replace('it to setLimits', 'its flag'))
  try {
    return await withStore(context, options, kind, (store) => {
      const dure = new Dure(store, nodeTime, { logger: { warn, error: warn } })
      const keys = inspectKeys(dure[internal].context, kind, name)
      if (kind === 'queue') return run(dure.queue(name), keys, store)
      const saga = dure.saga(name, () => assert(false, 'the command runs no saga'))
      return run(saga, keys, store)
    })
  } finally {
    for (const message of warnings) sayWarning(context, message)
  }
}

/** Says how to end a pause. A key that cannot be copied from one line gets a placeholder. */
export function resumeAdvice({ kind, name }: Target, key?: string): string {
  const isPlain = key !== undefined && key.length <= KEY_CHARACTERS_MAX && printable(key) === key
  // A separate word that starts with a dash may be taken for a global option.
  const separator = key?.startsWith('-') ? '=' : ' '
  const flag = key === undefined ? '' : ` --key${separator}${isPlain ? shellQuote(key) : 'KEY'}`
  return `resume it with \`dure ${kind} resume ${name}${flag}\``
}
