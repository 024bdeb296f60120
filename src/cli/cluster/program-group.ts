import type { ChildProcess } from 'node:child_process'
import { constants } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { DureError } from '../../foundation/errors.ts'
import { OWN_GROUP, startProgram } from '../../runtime/node/platform/processes.ts'
import { requireProgram } from '../child-process/child-launcher.ts'
import { Descendants } from '../child-process/descendants.ts'
import { exitCodes } from '../exit-code.ts'

/** Time between SIGTERM and SIGKILL. */
const GRACE_MS = 5_000
const POLL_MS = 50

/**
 * A program in its own process group, so that the terminal's signals reach only this process, which decides how the
 * program ends. It needs POSIX signals.
 *
 * Node creates a process group only as part of a new session. The program can therefore use the terminal through its
 * standard streams, but cannot open `/dev/tty`.
 */
export class ProgramGroup {
  /** Resolves to the program's exit code, as a shell would report it. Its children may still be running. */
  readonly exited: Promise<number>
  readonly #child: ChildProcess
  /** Undefined once the group is empty, because its id may then be reused. */
  #groupId: number | undefined
  #watchGroup: NodeJS.Timeout | undefined
  /** Also tracks the descendants that have left the group. */
  #tree: Descendants | undefined
  #isKilled = false

  /** Does for the program what the terminal would, and kills it if this process exits early. */
  readonly #listeners = {
    SIGTSTP: () => {
      // Otherwise the program would compete with the shell for input. The kernel discards SIGTSTP for a group that
      // has no parent in its session.
      this.#signalGroup('SIGSTOP')
      process.kill(process.pid, 'SIGSTOP')
    },
    SIGCONT: () => this.#signalGroup('SIGCONT'),
    SIGWINCH: () => this.#signalGroup('SIGWINCH'),
    SIGQUIT: () => process.exit(exitCodes.interrupted),
    exit: () => this.kill(),
  }

  constructor([file, ...args]: readonly string[], variables: Readonly<Record<string, string>>) {
    const env = { ...process.env, ...variables }
    const child = startProgram(requireProgram(file!), args, { ...OWN_GROUP, stdio: 'inherit', env })
    this.#child = child
    this.#groupId = child.pid
    this.exited = new Promise((resolve, reject) => {
      child.once('error', (cause) =>
        reject(new DureError('invalid', `cannot run ${file}: ${cause.message}`, { cause })),
      )
      child.once('exit', (code, signal) => {
        if (this.#signalGroup(0)) this.#watchGroup = setInterval(() => this.#signalGroup(0), POLL_MS).unref()
        resolve(code ?? 128 + constants.signals[signal!])
      })
    })
    for (const [event, listener] of Object.entries(this.#listeners)) process.on(event, listener)
  }

  /**
   * Ends the program and everything that it started, and kills what remains after the grace period. Call it once.
   *
   * A process gets SIGTERM only after its parent has exited. Signalling the whole group at once would deliver it twice
   * under a parent that forwards signals, such as npm.
   */
  async stop(): Promise<void> {
    const timer = setTimeout(() => this.kill(), GRACE_MS)
    // A stopped process handles SIGTERM only after it is continued.
    this.#signalGroup('SIGCONT')
    const signalled = new Set<number>()
    while (!this.#isKilled) {
      const living = this.#descendants()?.living()
      if (!living?.size) break
      for (const pid of rootsOf(living)) {
        if (!signalled.has(pid)) sendSignal(pid, 'SIGTERM')
        signalled.add(pid)
      }
      await delay(POLL_MS)
    }
    // Background processes whose parents exited earlier can be found only through the group.
    this.#signalGroup('SIGTERM')
    while (!this.#isKilled && this.#signalGroup(0)) await delay(POLL_MS)
    clearTimeout(timer)
    clearInterval(this.#watchGroup)
    for (const [event, listener] of Object.entries(this.#listeners)) process.off(event, listener)
  }

  /** Kills the program and everything that it started. */
  kill(): void {
    this.#descendants()?.kill('SIGKILL')
    this.#signalGroup('SIGKILL')
    this.#isKilled = true
  }

  #descendants(): Descendants | undefined {
    const { pid, exitCode, signalCode } = this.#child
    // The id of a process that has exited may already belong to another one.
    if (pid !== undefined && exitCode === null && signalCode === null) this.#tree ??= new Descendants(pid)
    return this.#tree
  }

  /** Returns whether the group still has a process. Signal 0 only checks that. */
  #signalGroup(signal: NodeJS.Signals | 0): boolean {
    if (this.#groupId !== undefined && sendSignal(-this.#groupId, signal)) return true
    this.#groupId = undefined
    clearInterval(this.#watchGroup)
    return false
  }
}

/** The processes that do not descend from another one of `pids`. */
function rootsOf(pids: ReadonlySet<number>): ReadonlySet<number> {
  const roots = new Set(pids)
  for (const root of roots)
    for (const pid of new Descendants(root).living()) if (pid !== root) roots.delete(pid)
  return roots
}

/** Returns false if the target has exited or belongs to another user. */
function sendSignal(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal)
  } catch (error) {
    if (['ESRCH', 'EPERM'].includes((error as NodeJS.ErrnoException).code!)) return false
    throw error
  }
}
