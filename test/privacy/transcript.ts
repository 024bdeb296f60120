import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { inspect } from 'node:util'
import { expect, onTestFinished } from 'vitest'
import type { Logger } from '../../src/entries/index.ts'

/** Stands for every payload and secret. It is short, because some messages quote only a few characters. */
export const CANARY = 'hush'

/** PostgreSQL shows bytes as hexadecimal digits. */
const CANARY_PATTERN = new RegExp(`${CANARY}|${Buffer.from(CANARY).toString('hex')}`)

/** Collects what a program could print, and finds the canary in it. */
export class Transcript {
  readonly #entries: { readonly source: string; readonly text: string }[] = []

  readonly logger: Logger = {
    debug: (fields, message) => this.add('log', [fields, message]),
    info: (fields, message) => this.add('log', [fields, message]),
    warn: (fields, message) => this.add('log', [fields, message]),
    error: (fields, message) => this.add('log', [fields, message]),
  }

  /** Records what `console.log` prints of a value, at any depth, and its JSON. */
  add(source: string, value: unknown): void {
    this.#entries.push({ source, text: typeof value === 'string' ? value : inspect(value, UNABRIDGED) })
    if (typeof value !== 'string') this.#entries.push({ source: `JSON of ${source}`, text: jsonOf(value) })
  }

  /** Records the error of a call, which must fail. */
  async fails(source: string, call: () => unknown): Promise<void> {
    const error = await Promise.try(call).then(
      () => undefined,
      (thrown: unknown) => thrown,
    )
    expect.soft(error, `the error of ${source}`).toBeInstanceOf(Error)
    // Such an error would mean that the test calls something wrongly, and so proves nothing.
    expect.soft(String(error)).not.toMatch(/is not a function|is not iterable|properties of undefined/)
    this.add(source, error)
  }

  has(text: string): boolean {
    return this.#entries.some((entry) => entry.text.includes(text))
  }

  /** Each distinct line with the canary, after the name of its source. */
  leaks(): string[] {
    const lines = this.#entries.flatMap(({ source, text }) =>
      text.split('\n').flatMap((line) => {
        const at = line.search(CANARY_PATTERN)
        return at === -1 ? [] : [`${source}: ${line.slice(Math.max(0, at - 120), at + 40).trim()}`]
      }),
    )
    return [...new Set(lines)]
  }
}

const UNABRIDGED = { depth: 12, maxStringLength: null, maxArrayLength: null, breakLength: 1_000 }

function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? ''
  } catch {
    // A value with a cycle has no JSON that could leak.
    return ''
  }
}

/** Serves HTTP on loopback until the test ends, and returns the origin. */
export async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
