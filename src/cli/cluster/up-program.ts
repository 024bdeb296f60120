import type { NodeAddress } from '../../cluster/local/layout.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, say } from '../command-context.ts'

interface RunningCluster {
  readonly directory: string
  readonly basePort: number
  readonly nodes: readonly NodeAddress[]
  readonly dashboardPort: number | undefined
  /** Resolves when the cluster is asked to stop. */
  readonly stopping: Promise<unknown>
}

/** Runs the program of `dure up -- PROGRAM` until it ends or the cluster stops. The cluster outlives it. */
export async function runBesideCluster(
  context: CommandContext,
  program: readonly string[],
  { directory, basePort, nodes, dashboardPort, stopping }: RunningCluster,
): Promise<void> {
  const variables = {
    DURE_CONNECT: nodes.map(({ peer }) => peer).join(),
    DURE_HTTP: nodes.map(({ node, http }) => `${node}=${http}`).join(),
    DURE_DIRECTORY: directory,
    DURE_BASE_PORT: String(basePort),
    ...(dashboardPort !== undefined && { DURE_DASHBOARD: `http://127.0.0.1:${dashboardPort}` }),
  }
  const stop = new AbortController()
  void stopping.then(() => stop.abort())
  const exitCode = await runProgram(program, variables, [stop.signal])
  if (stop.signal.aborted) return
  const message = `The program has ended with exit code ${exitCode}. The cluster runs until Ctrl-C.`
  say(context, context.styles.stderr(exitCode === 0 ? 'quiet' : 'bad', message))
}
