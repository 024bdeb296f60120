import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'

const WAIT_MS = 120_000
const PINO_ERROR = 50

/** A line that pino has written. */
export type LogEntry = { readonly level: number; readonly msg: string } & Readonly<Record<string, unknown>>

/** Polls until `find` returns a truthy value. */
export async function until<Value>(what: string, find: () => Value): Promise<NonNullable<Value>> {
  for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await setTimeout(20)) {
    const value = find()
    if (value) return value
  }
  throw new Error(`waited ${WAIT_MS / 1_000} s for ${what}`)
}

/** Runs server.ts or worker.ts, and collects its log. Errors are also printed. */
export class AppProcess implements AsyncDisposable {
  readonly name: string
  readonly log: LogEntry[] = []
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>

  constructor(name: string, file: string, env: Readonly<Record<string, string>>) {
    this.name = name
    this.#child = spawn(process.execPath, [join(import.meta.dirname, '..', file)], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    this.#closed = once(this.#child, 'close')
    process.once('exit', () => this.#child.kill('SIGKILL'))
    createInterface(this.#child.stdout!).on('line', (line) => {
      const entry: LogEntry = JSON.parse(line)
      this.log.push(entry)
      if (entry.level >= PINO_ERROR) console.error(`${name}: ${line}`)
    })
  }

  ready(): Promise<LogEntry> {
    return until(`${this.name} to start`, () => {
      if (this.#child.exitCode !== null) throw new Error(`${this.name} exited with ${this.#child.exitCode}`)
      return this.log.find(({ msg }) => msg === 'ready')
    })
  }

  /** Sends SIGTERM, as a deployment does, and returns the exit code. */
  async stop(): Promise<number | null> {
    this.#child.kill('SIGTERM')
    await this.#closed
    return this.#child.exitCode
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#closed
  }
}
