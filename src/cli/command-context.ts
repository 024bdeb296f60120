import { stringifyAnyDepth } from '../foundation/json/json-depth.ts'
import { redactPasswords } from '../foundation/text/redact.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import type { GlobalOptions } from './options.ts'
import type { Shell, Styles } from './shell.ts'

/** The dependencies of every command. */
export interface CommandContext {
  readonly shell: Shell
  readonly styles: Styles
  /** The exit code if the command does not throw. A command may change it. */
  exitCode: number
  /** A command sets this if its error is worth printing even after Ctrl-C, because it says what state is left. */
  reportsInterruption?: boolean
}

/** Writes to stdout, and waits for `drain` so that a slow reader applies backpressure. */
export function writeData({ shell }: CommandContext, text: string | Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    if (shell.stdout.write(text)) resolve()
    else shell.stdout.once('drain', resolve)
  })
}

export const writeJson = (context: CommandContext, value: unknown) =>
  writeData(context, `${stringifyAnyDepth(value)}\n`)

export function say({ shell }: CommandContext, text: string): void {
  shell.stderr.write(`${redactPasswords(text)}\n`)
}

/** Opens the store that the options select, calls `run`, and closes the store. */
export async function withStore<Result>(
  { shell }: CommandContext,
  options: GlobalOptions,
  command: string,
  run: (store: KeyValueStore) => Promise<Result>,
  anyFormat = false,
): Promise<Result> {
  // Imported lazily, so that the help does not load the clients.
  const { openStore } = await import('./open-store.ts')
  const store = await openStore(shell, options, command, anyFormat)
  try {
    return await run(store)
  } finally {
    await store.close({ timeoutMs: 0 })
  }
}

/** Like `withStore`, for an operator's command that uses no block, and so works on a cluster before its migration. */
export const withOperatorStore = <Result>(
  context: CommandContext,
  options: GlobalOptions,
  command: string,
  run: (store: KeyValueStore) => Promise<Result>,
): Promise<Result> => withStore(context, options, command, run, true)
