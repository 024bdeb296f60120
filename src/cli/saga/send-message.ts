import { randomUUID } from 'node:crypto'
import { SagaRun } from '../../blocks/saga/saga-run.ts'
import { DureError } from '../../foundation/errors.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodeOf, exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { parseJsonFlag } from './parse-json-flag.ts'
import type { SagaName } from './saga-name.ts'

interface SendOptions extends GlobalOptions {
  readonly data?: string
  readonly idempotencyKey?: string
}

/** Implements `dure saga send`. */
export async function sendMessage(
  context: CommandContext,
  { saga, id }: SagaName,
  name: string,
  options: SendOptions,
): Promise<void> {
  const { idempotencyKey, timeoutMs } = options
  const data = parseJsonFlag('data', options.data)
  await withStore(context, options, 'saga send', (store) =>
    new SagaRun({ store, runtime: nodeTime }, saga, id, true).send(name, data, { idempotencyKey, timeoutMs }),
  )
  if (options.json) return writeJson(context, { sent: true })
  say(context, printable(`sent ${name} to ${saga}/${id}`))
}

/** Implements `dure saga ask`. The message always has a key, so that the user can wait again without sending it twice. */
export async function askSaga(
  context: CommandContext,
  { saga, id }: SagaName,
  name: string,
  options: SendOptions & { readonly wait: number },
): Promise<void> {
  const { idempotencyKey = randomUUID(), wait: waitMs } = options
  const data = parseJsonFlag('data', options.data)
  const call = { idempotencyKey, waitMs, signal: context.shell.interrupted }
  const again = `repeat the command with --idempotency-key ${shellQuote(idempotencyKey)}`
  try {
    const reply = await withStore(context, options, 'saga ask', (store) =>
      new SagaRun({ store, runtime: nodeTime }, saga, id, true).ask(name, data, call),
    )
    if (options.json) return await writeJson(context, { reply })
    if (reply === undefined) return say(context, printable(`${saga}/${id} replied without a value`))
    await writeData(context, `${printable(JSON.stringify(reply))}\n`)
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    const { code, retryable } = error
    if (code === 'not-acquired' && retryable) {
      const problem = `${saga}/${id} has the message ${name}, but has not replied within ${formatDuration(waitMs)}`
      throw new DureError(code, printable(`${problem}: to wait again, ${again}`), {
        outcome: 'unknown',
        retryable,
      })
    }
    if (exitCodeOf(error) === exitCodes.unavailable || code === 'aborted')
      say(context, printable(`the message may have been sent: to avoid a second one, ${again}`))
    throw error
  }
}
