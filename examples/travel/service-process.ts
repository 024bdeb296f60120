import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { selectStore } from './store.ts'

/** Runs `service.ts` in its own process, on a free port. */
export class ServiceProcess implements AsyncDisposable {
  readonly #name: string
  readonly #connect: readonly string[]
  readonly #tracesUrl: string | undefined
  #child: ChildProcess | undefined
  #url = ''

  constructor(name: string, connect: readonly string[], tracesUrl?: string) {
    this.#name = name
    this.#connect = connect
    this.#tracesUrl = tracesUrl
  }

  /** The address of the process that was started last. */
  get url(): string {
    return this.#url
  }

  async start(): Promise<void> {
    const { flags, env } = selectStore(this.#connect)
    const args = [this.#name, ...flags]
    if (this.#tracesUrl !== undefined) args.push('--traces', this.#tracesUrl)
    const child = fork(join(import.meta.dirname, 'service.ts'), args, { env })
    this.#child = child
    const ended = once(child, 'exit').then(([code]) => {
      throw new Error(`the ${this.#name} service ended before it was ready (exit code ${code})`)
    })
    const [{ port }] = await Promise.race([once(child, 'message'), ended])
    // Once the service is ready, its exit is expected: the example kills it.
    ended.catch(() => undefined)
    this.#url = `http://127.0.0.1:${port}`
  }

  async end(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    child.kill(signal)
    await once(child, 'exit')
  }

  /** Returns the guests who have a booking at this service. */
  async guests(): Promise<string[]> {
    const response = await fetch(`${this.#url}/guests`)
    if (!response.ok)
      throw new Error(`GET /guests at the ${this.#name}: ${response.status} ${await response.text()}`)
    return (await response.json()) as string[]
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.end('SIGTERM')
  }
}
