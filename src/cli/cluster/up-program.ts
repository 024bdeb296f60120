import type { NodeAddress } from '../../cluster/local/layout.ts'
import { killProgram } from '../../runtime/node/platform/processes.ts'
import { hasSignals } from '../../runtime/node/platform/system.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, say } from '../command-context.ts'
import { ProgramGroup } from './program-group.ts'

interface RunningCluster {
  readonly directory: string
  readonly basePort: number
  readonly nodes: readonly NodeAddress[]
  readonly dashboardPort: number | undefined
}

export interface RunningProgram {
  /** Rejects if the program cannot be run. */
  readonly exited: Promise<unknown>
  /** Resolves when the program and its children have ended. It may be called repeatedly. */
  stop(): Promise<void>
}

/** Starts the program of `dure up -- PROGRAM`. The cluster outlives it. */
export function startBesideCluster(
  context: CommandContext,
  program: readonly string[],
  { directory, basePort, nodes, dashboardPort }: RunningCluster,
): RunningProgram {
  const variables = {
    DURE_CONNECT: nodes.map(({ peer }) => peer).join(),
    DURE_HTTP: nodes.map(({ node, http }) => `${node}=${http}`).join(),
    DURE_DIRECTORY: directory,
    DURE_BASE_PORT: String(basePort),
    ...(dashboardPort !== undefined && { DURE_DASHBOARD: `http://127.0.0.1:${dashboardPort}` }),
  }
  const { interrupted, killed } = context.shell
  const running = hasSignals ? new ProgramGroup(program, variables) : startOnConsole(program, variables)
  killed.addEventListener('abort', () => running.kill(), { once: true })
  let stopped: Promise<void> | undefined
  return {
    exited: running.exited.then((exitCode) => {
      if (stopped !== undefined || interrupted.aborted) return
      const message = `The program has ended with exit code ${exitCode}. The cluster runs until Ctrl-C.`
      say(context, context.styles.stderr(exitCode === 0 ? 'quiet' : 'bad', message))
    }),
    stop: () => (stopped ??= running.stop()),
  }
}

/** On Windows the program shares the console, because the console's Ctrl-C is the only graceful signal there. */
function startOnConsole(
  program: readonly string[],
  variables: Readonly<Record<string, string>>,
): Pick<ProgramGroup, 'exited' | 'stop' | 'kill'> {
  const stopping = new AbortController()
  let kill = (): void => {}
  const exited = runProgram(program, variables, { urgent: stopping.signal }, (child) => {
    kill = () => killProgram(child)
  })
  return {
    exited,
    kill: () => kill(),
    async stop() {
      stopping.abort()
      // A failure to start is reported through `exited`.
      await Promise.allSettled([exited])
    },
  }
}
