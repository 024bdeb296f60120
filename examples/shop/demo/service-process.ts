import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { ServiceName } from '../common/service.ts'

export type ProcessState = 'starting' | 'running' | 'stopped'

export interface ServiceProcessOptions {
  /** The arguments of `service.ts`, such as `--connect`. */
  readonly args: readonly string[]
  /** By default, a free port. */
  readonly port?: number
  readonly log?: (line: string) => void
}

const PROGRAM = join(import.meta.dirname, '../service.ts')
const GRACE_MS = 2_500
const TAIL_LINES = 20

/** Runs a service in its own process. */
export class ServiceProcess implements AsyncDisposable {
  readonly name: ServiceName
  state: ProcessState = 'stopped'
  /** A restart keeps the port, so callers find it again even while the registry has no majority. */
  url: string
  readonly #options: ServiceProcessOptions
  #child: ChildProcess | undefined

  constructor(name: ServiceName, options: ServiceProcessOptions) {
    this.name = name
    this.url = `http://127.0.0.1:${options.port ?? 0}`
    this.#options = options
  }

  /** Resolves once the service has registered. Does nothing if its process is running. */
  async start(): Promise<void> {
    if (this.#child !== undefined) return
    const { args, log = console.error } = this.#options
    // Detached, so that Ctrl-C reaches only this process, which then stops the services in order.
    const child = fork(PROGRAM, [this.name, '--port', new URL(this.url).port, ...args], {
      detached: process.platform !== 'win32',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    this.#child = child
    this.state = 'starting'

    let tail: string[] = []
    createInterface({ input: child.stderr! }).on('line', (line) => {
      tail = [...tail, line].slice(-TAIL_LINES)
      log(`${this.name}: ${line}`)
    })
    // Dure logs to stderr, so this is what you print yourself.
    createInterface({ input: child.stdout! }).on('line', (line) => console.log(`${this.name}: ${line}`))
    this.url = await new Promise((resolve, reject) => {
      child.once('message', ({ url }: { url: string }) => resolve(url))
      child.once('error', reject)
      child.once('close', (code, signal) => {
        this.#child = undefined
        this.state = 'stopped'
        const ending = `the ${this.name} service has ended with ${signal ?? `exit code ${code}`}`
        if (code !== 0) log(ending)
        reject(new Error([ending, ...tail].join('\n')))
      })
    })
    this.state = 'running'
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    child.kill(signal)
    const timer = setTimeout(() => child.kill('SIGKILL'), GRACE_MS)
    await once(child, 'close')
    clearTimeout(timer)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}
