import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { stripVTControlCharacters } from 'node:util'
import type { ServiceName } from '../common/service.ts'
import { hideUrls } from './hide-urls.ts'
import { DURE_COMMAND } from './run-dure.ts'

export type ProcessState = 'starting' | 'running' | 'stopped'

export interface ServiceProcessOptions {
  /** The arguments of `service.ts`, such as `--connect`. */
  readonly args: readonly string[]
  /** By default, a free port. */
  readonly port?: number
  readonly log?: (line: string) => void
  /**
   * The flag that selects the store of `dure chaos`. With it, the service runs under `dure service run --allow-faults`,
   * which injects the faults and restarts the service.
   */
  readonly chaosStore?: string | undefined
}

const PROGRAM = join(import.meta.dirname, '../service.ts')
const GRACE_MS = 2_500
const TAIL_LINES = 20
/** What `service.ts` prints once it has registered. */
const READY = /^the \w+ service is at (\S+)$/
/** What `dure service run` prints before it restarts a service. */
const RESTARTING = /^ended .*: restarting/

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
    const { log = console.error } = this.#options
    const { args, env } = hideUrls(this.#arguments())
    // Detached, so that Ctrl-C reaches only this process, which then stops the services in order.
    const child = spawn(process.execPath, args, { env, detached: process.platform !== 'win32' })
    this.#child = child
    this.state = 'starting'

    const started = Promise.withResolvers<void>()
    let hasStarted = false
    let tail: string[] = []
    createInterface({ input: child.stdout }).on('line', (line) => {
      const url = READY.exec(line)?.[1]
      // Dure logs to stderr, so any other line is what you print yourself.
      if (url === undefined) return console.log(`${this.name}: ${line}`)
      this.url = url
      this.state = 'running'
      hasStarted = true
      started.resolve()
    })
    createInterface({ input: child.stderr }).on('line', (styled) => {
      const line = stripVTControlCharacters(styled)
      tail = [...tail, line].slice(-TAIL_LINES)
      if (RESTARTING.test(line)) {
        this.state = 'starting'
        // A service that cannot start, for example after a wrong edit, would be restarted forever.
        if (!hasStarted) child.kill()
      }
      log(`${this.name}: ${line}`)
    })
    child.once('error', started.reject)
    child.once('close', (code, signal) => {
      this.#child = undefined
      this.state = 'stopped'
      const ending = `the ${this.name} service has ended with ${signal ?? `exit code ${code}`}`
      if (code !== 0) log(ending)
      started.reject(new Error([ending, ...tail].join('\n')))
    })
    await started.promise
  }

  /** The service stays down until `start`, because `dure service run` ends with it. */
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

  #arguments(): string[] {
    const { args, chaosStore } = this.#options
    const port = `--port=${new URL(this.url).port}`
    const service = [...process.execArgv, PROGRAM, this.name, port, '--exit-with-stdin', ...args]
    if (chaosStore === undefined) return service
    const supervisor = [DURE_COMMAND, chaosStore, 'service', 'run', this.name, '--allow-faults']
    return [...process.execArgv, ...supervisor, '--', process.execPath, ...service]
  }
}
