import { PassThrough, Readable } from 'node:stream'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { indexCommands, runCommandLine } from '../program.ts'
import type { Shell } from '../shell.ts'

// Import every command's module now, so that the first test does not spend its timeout on loading them.
await indexCommands()

export interface Ran {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/**
 * Runs a command line in this process. By default the command uses `store`, whatever address it connects to. Pass
 * `connect` to override that.
 */
export async function runInProcess(
  args: readonly string[],
  {
    stdin = '',
    isTerminal = false,
    env = {},
    interrupted = new AbortController().signal,
    store,
    connect = async () => {
      if (store === undefined) throw new DureError('unavailable', 'there is no cluster here')
      return store()
    },
  }: {
    readonly stdin?: string | Uint8Array | Readable
    /** Whether stdin and stderr claim to be a terminal, which has no colors. */
    readonly isTerminal?: boolean
    readonly env?: NodeJS.ProcessEnv
    readonly interrupted?: AbortSignal
    readonly store?: () => KeyValueStore
    readonly connect?: Shell['connect']
  } = {},
): Promise<Ran> {
  const [stdout, stderr] = [new PassThrough({ encoding: 'utf8' }), new PassThrough({ encoding: 'utf8' })]
  const texts = [stdout, stderr].map(async (stream) => (await stream.toArray()).join(''))
  const terminal = isTerminal ? { isTTY: true, getColorDepth: () => 1 } : {}
  const code = await runCommandLine(
    args,
    {
      stdin: Object.assign(stdin instanceof Readable ? stdin : Readable.from([Buffer.from(stdin)]), terminal),
      stdout,
      stderr: Object.assign(stderr, terminal),
      env,
      interrupted,
      killed: new AbortController().signal,
      connect,
    },
    '0.0.0',
  )
  stdout.end()
  stderr.end()
  const [out, messages] = await Promise.all(texts)
  return { code, stdout: out!, stderr: messages! }
}
