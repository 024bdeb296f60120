import type { ChildProcess } from 'node:child_process'
import { constants } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { whenAborted } from '../../blocks/core/when-aborted.ts'
import { DureError } from '../../foundation/errors.ts'
import { killProgram, startProgram } from '../../runtime/node/platform/processes.ts'
import { hasSignals } from '../../runtime/node/platform/system.ts'
import { requireProgram } from './child-launcher.ts'
import { Descendants } from './descendants.ts'

/** Time between SIGTERM and SIGKILL, for each of the `StopSignals`. It lets `dure.close()` use its 25 seconds, and then release the work. */
const GRACE_MS = { graceful: 30_000, urgent: 5_000 } as const
const POLL_MS = 50

interface StopSignals {
  /** Stops a program that may finish its running work. */
  readonly graceful?: AbortSignal
  /** Stops a program that must not go on, for example because its lock is lost. It shortens a graceful stop. */
  readonly urgent?: AbortSignal
}

/**
 * Runs a program on this process's terminal. Where the platform allows, the kernel kills it if this process is
 * killed. When one of `signals` aborts, the program and any processes that it leaves behind get SIGTERM, then
 * SIGKILL. Resolves to the exit code, as a shell would report it.
 *
 * Windows has no SIGTERM, so there they are killed immediately, unless the console has sent them Ctrl-C.
 */
export async function runProgram(
  [file, ...args]: readonly string[],
  variables: Readonly<Record<string, string>>,
  signals: StopSignals,
  onStart: (child: ChildProcess) => void = () => {},
): Promise<number> {
  const child = startProgram(requireProgram(file!), args, {
    stdio: 'inherit',
    env: { ...process.env, ...variables },
  })
  onStart(child)
  const killTimers: NodeJS.Timeout[] = []
  let family: Descendants | undefined
  let isKilled = false
  let hasCtrlC = false
  const noteCtrlC = (): void => {
    hasCtrlC = true
  }
  // This listener must run before the one that aborts `signals`.
  if (!hasSignals) process.prependListener('SIGINT', noteCtrlC)
  const terminate = (): void => {
    if (hasSignals) {
      if (child.pid !== undefined) family = new Descendants(child.pid)
      child.kill('SIGTERM')
      // A stopped process handles SIGTERM only after it is continued.
      child.kill('SIGCONT')
    } else if (!hasCtrlC) killProgram(child)
  }
  const kill = (): void => {
    family?.kill('SIGKILL')
    killProgram(child)
    isKilled = true
  }
  const unlisten = (['graceful', 'urgent'] as const).map((kind) => {
    const signal = signals[kind]
    const end = (): void => {
      if (killTimers.length === 0) terminate()
      killTimers.push(setTimeout(kill, GRACE_MS[kind]))
    }
    return signal && whenAborted(signal, end)
  })
  try {
    return await new Promise<number>((resolve, reject) => {
      child.once('error', (cause) =>
        reject(new DureError('invalid', `cannot run ${file}: ${cause.message}`, { cause })),
      )
      child.once('exit', (code, signal) => resolve(code ?? 128 + constants.signals[signal!]))
    })
  } finally {
    // Terminate the program's descendants too. If the program is a shell, SIGTERM ends only the shell, and its current
    // command would keep running after Dure has released the lock that protects it.
    family?.kill('SIGTERM')
    while (!isKilled && family?.living().size) await delay(POLL_MS)
    for (const timer of killTimers) clearTimeout(timer)
    process.off('SIGINT', noteCtrlC)
    for (const each of unlisten) each?.()
  }
}
