import { type ChildProcess, execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { promisify } from 'node:util'

const root = join(import.meta.dirname, '../..')

/** Runs an example's service in its own process, on a free port. */
export class ServiceProcess implements AsyncDisposable {
  readonly #name: string
  readonly #connect: readonly string[]
  readonly #program: string
  readonly #options: readonly string[]
  #child: ChildProcess | undefined
  #url = ''

  /** `program` is the script to run (the shop's by default), and `options` are additional arguments. */
  constructor(
    name: string,
    connect: readonly string[],
    program: string = join(import.meta.dirname, 'service.ts'),
    options: readonly string[] = [],
  ) {
    this.#name = name
    this.#connect = connect
    this.#program = program
    this.#options = options
  }

  get url(): string {
    return this.#url
  }

  async start(): Promise<void> {
    const args = [this.#name, ...this.#connect.flatMap((address) => ['--connect', address]), ...this.#options]
    const child = fork(this.#program, args)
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

  /** Returns the response body, and throws on an error status. */
  async ask<Answer>(method: 'GET' | 'PUT', path: string, body?: unknown): Promise<Answer> {
    const response = await fetch(`${this.#url}${path}`, {
      method,
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`)
    return (await response.json()) as Answer
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.end('SIGTERM')
  }
}

/** Runs the `dure` command and returns its output. */
export async function runDure(args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [join(root, 'bin/dure.js'), ...args])
  return stdout + stderr
}
