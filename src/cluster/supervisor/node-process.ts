import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync } from 'node:fs'
import { dirname } from 'node:path'
import { createInterface } from 'node:readline'
import { DureError } from '../../foundation/errors.ts'
import { makePrivateDirectorySync, openPrivateSync } from '../../runtime/node/platform/private-files.ts'
import { requirePausing } from '../../runtime/node/platform/processes.ts'
import { hasSignals } from '../../runtime/node/platform/system.ts'
import type { ProcessInfo, ProcessState } from './control-protocol.ts'

export interface NodeCommand {
  readonly file: string
  readonly args: readonly string[]
  /** Defaults to the environment of this process. */
  readonly env?: NodeJS.ProcessEnv
}

export interface NodeProcessOptions {
  readonly node: number
  /** Returns the command that runs the node. Called on every start. */
  readonly command: () => NodeCommand
  /** The log file to which the node's output is appended. */
  readonly logPath: string
  /** Called when the process exits unexpectedly. */
  readonly onDeath: (ending: string, reason: string | null) => void
}

export interface ProcessChange {
  /** Unix milliseconds. Each change of a node has a later time than the one before. */
  readonly atMs: number
  readonly state: ProcessState
  /** For a dead node: the fatal error that it reported, or else how its process ended. */
  readonly ending?: string
}

const CHANGES_KEPT = 100

/**
 * How long a node may take to become ready before it is considered hung. Replaying a long log on a busy machine takes a
 * while.
 */
const READY_TIMEOUT_MS = 60_000

/**
 * One node as a child process. It has its own process group, so that Ctrl-C in the terminal reaches only the
 * supervisor. Its stdin is a pipe that closes when the supervisor exits for any reason, which makes the node exit too.
 */
export class NodeProcess {
  readonly node: number
  readonly #options: NodeProcessOptions
  #state: ProcessState = 'dead'
  #changes: readonly ProcessChange[] = []
  #child: ChildProcess | undefined
  #ending: string | null = null
  #reason: string | null = null
  #exited: Promise<void> = Promise.resolve()

  constructor(options: NodeProcessOptions) {
    this.node = options.node
    this.#options = options
  }

  get info(): ProcessInfo {
    const { node } = this
    return {
      node,
      state: this.#state,
      pid: this.#child?.pid ?? null,
      ending: this.#ending,
      reason: this.#reason,
    }
  }

  /** The latest changes of the state, oldest first. */
  get changes(): readonly ProcessChange[] {
    return this.#changes
  }

  /** Resolves once the node is serving. Errors: `unavailable`, with the node's own message. */
  async start(): Promise<void> {
    this.#require('start', 'dead')
    const { command, logPath } = this.#options
    const { file, args, env } = command()
    makePrivateDirectorySync(dirname(logPath))
    const log = openPrivateSync(logPath, 'a')
    const child = spawn(file, args, {
      stdio: ['pipe', 'pipe', log],
      detached: true,
      windowsHide: true,
      ...(env !== undefined && { env }),
    })
    closeSync(log)
    this.#child = child
    this.#enter('starting')
    this.#ending = null
    this.#reason = null
    // Ignore errors from writing to a dead child's stdin. The `close` handler below reports that it died.
    child.stdin!.on('error', () => {})
    this.#exited = new Promise((resolve) => {
      // Wait for `close` rather than `exit`, because only then has all of the child's output been read.
      child.once('close', (code, signal) => {
        if (this.#child === child) this.#ended(code, signal, resolve)
      })
      child.once('error', (error) => this.#failed(error, resolve))
    })
    await this.#whenReady(child)
  }

  /**
   * Checks that the node stays up for `timeMs`, and throws `unavailable` otherwise. A restarted node soon exits again
   * if the cause of its last failure is still present.
   */
  async requireToStay(timeMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    const stays = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, timeMs)
    })
    await Promise.race([stays, this.#exited])
    clearTimeout(timer)
    if (this.#state === 'dead')
      throw this.#unready(`started, and exited immediately: ${this.#reason ?? this.#ending}`)
  }

  /** Kills the process immediately, with SIGKILL. */
  async kill(): Promise<void> {
    this.#require('kill', 'starting', 'running', 'paused', 'stopping')
    this.#enter('stopping')
    this.#child!.kill('SIGKILL')
    await this.#exited
  }

  /** Suspends the process. It keeps its memory and connections. */
  pause(): void {
    this.#require('pause', 'running')
    this.#signal('SIGSTOP')
    this.#enter('paused')
  }

  resume(): void {
    this.#require('resume', 'paused')
    this.#signal('SIGCONT')
    this.#enter('running')
  }

  /** Lets the node transfer leadership and close its files, and kills it after `timeoutMs`. */
  async stop(timeoutMs: number): Promise<void> {
    if (this.#state === 'dead') return
    if (this.#state === 'paused') this.resume()
    this.#enter('stopping')
    // On Windows, SIGTERM would kill the node. It also stops gracefully when its stdin closes.
    if (hasSignals) this.#child!.kill('SIGTERM')
    else this.#child!.stdin!.end()
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), timeoutMs)
    await this.#exited
    clearTimeout(timer)
  }

  #enter(state: ProcessState): void {
    this.#state = state
    const nowMs = Math.round(performance.timeOrigin + performance.now())
    const atMs = Math.max(nowMs, (this.#changes.at(-1)?.atMs ?? 0) + 1)
    const ending = state === 'dead' ? (this.#reason ?? this.#ending) : null
    const change = { atMs, state, ...(ending !== null && { ending }) }
    this.#changes = [...this.#changes, change].slice(-CHANGES_KEPT)
  }

  #require(what: string, ...states: readonly ProcessState[]): void {
    if (states.includes(this.#state)) return
    const found = this.#state === 'dead' ? `dead (${this.#ending ?? 'never started'})` : this.#state
    const advice = {
      dead: `start it first: dure start ${this.node}`,
      starting: 'wait a moment',
      running: 'nothing was done',
      paused: `resume it first: dure resume ${this.node}`,
      stopping: 'wait a moment',
    }[this.#state]
    throw new DureError('invalid', `asked to ${what} node ${this.node}, but it is ${found}: ${advice}`)
  }

  #signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    requirePausing()
    this.#child!.kill(signal)
  }

  #whenReady(child: ChildProcess): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        child.kill('SIGKILL')
        reject(this.#unready(`was not ready within ${READY_TIMEOUT_MS / 1_000} s`))
      }, READY_TIMEOUT_MS)
      const lines = createInterface({ input: child.stdout! })
      lines.on('line', (line) => {
        const { event, message } = parseEvent(line)
        if (event === 'failed') this.#reason = message ?? null
        // A removed node exits on its own, which is not a failure.
        if (event === 'removed' && this.#state === 'running') this.#enter('stopping')
        if (event !== 'ready' || this.#state !== 'starting') return
        clearTimeout(timer)
        this.#enter('running')
        resolve()
      })
      child.once('close', () => {
        clearTimeout(timer)
        lines.close()
        reject(this.#unready(this.#reason ?? `exited before it was ready (${this.#ending})`))
      })
    })
  }

  #unready(found: string): DureError {
    return new DureError('unavailable', `node ${this.node}: ${found} (log: ${this.#options.logPath})`)
  }

  #ended(code: number | null, signal: string | null, done: () => void): void {
    const before = this.#state
    this.#ending = signal === null ? `exit code ${code}` : `killed by ${signal}`
    this.#enter('dead')
    this.#child = undefined
    done()
    if (before === 'running' || before === 'paused') this.#options.onDeath(this.#ending, this.#reason)
  }

  #failed(error: Error, done: () => void): void {
    this.#ending = `it could not be run: ${error.message}`
    this.#enter('dead')
    this.#child = undefined
    done()
  }
}

function parseEvent(line: string): { event?: unknown; message?: string } {
  try {
    return JSON.parse(line) ?? {}
  } catch {
    return {}
  }
}
