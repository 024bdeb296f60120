import { setFlagsFromString } from 'node:v8'
import { DureError } from '../../foundation/errors.ts'
import { DiskError } from '../../runtime/disk.ts'
import { sendFatalAlert } from '../alerts/fatal-alert.ts'
import { clusterTrouble } from '../alerts/node-alerts.ts'
import type { ServePage } from '../api/dependencies.ts'
import { createLog } from '../log/log.ts'
import { memoryProfile } from './memory-profile.ts'
import { type NodeArguments, parseNodeArguments } from './node-arguments.ts'
import { type RunningNode, runNode } from './run-node.ts'

/** The process exits anyway if a graceful stop takes longer than this. */
const STOP_TIMEOUT_MS = 8_000

/**
 * Runs a node process, for `dure node` and for the supervisor of a local cluster. Resolves once the node is serving,
 * and later exits the process itself.
 */
export async function runNodeProcess(args: readonly string[], page: ServePage): Promise<void> {
  for (const flag of memoryProfile(process.env).v8Flags) {
    if (!process.execArgv.some((own) => own.startsWith(flag.split('=')[0]!))) setFlagsFromString(flag)
  }
  // Ignore write errors: if the parent process is gone, a broken pipe must not end the node before its files are
  // closed.
  process.stdout.on('error', () => {})
  process.stderr.on('error', () => {})
  let log = createLog()
  let given: NodeArguments | undefined
  /** Reports a fatal error to the log, the supervisor and the webhook, and exits. */
  const die = (event: string, error: Error): never => {
    log.error(event, { error })
    const code = error instanceof DureError ? error.code : error instanceof DiskError ? 'disk' : 'internal'
    const message = code === 'internal' ? `a bug in Dure: ${error.message}` : error.message
    announce({ event: 'failed', code, message })
    if (given?.webhook !== undefined)
      sendFatalAlert(given.webhook, clusterTrouble(given, `it stops: ${message}`))
    // Exit with code 70 for a bug, and with code 3 for other causes, such as a failed or full disk.
    process.exit(code === 'internal' ? 70 : 3)
  }
  try {
    given = parseNodeArguments(args)
    const { nodeId, logLevel, endWithStdin, http, members } = given
    log = createLog({ level: logLevel, fields: { node: nodeId } })
    for (const event of ['uncaughtException', 'unhandledRejection'] as const) {
      process.on(event, (error: Error) => die('bug', error))
    }
    const ending = new Ending(log, endWithStdin)
    log.info('starting', { directory: given.directory, cluster: given.clusterId, pid: process.pid })
    const node = await runNode(given, log, (reason) => die('abort', reason), page)
    ending.serves(node)
    const ready = { node_id: nodeId, http: `${http.host}:${http.port}`, peers: members.get(nodeId) }
    log.info('ready', ready)
    announce({ event: 'ready', ...ready })
    node.onRemoved((message) => {
      log.warn('removed', { message })
      announce({ event: 'removed', message })
      ending.stop('the cluster has removed this node')
    })
  } catch (error) {
    const code = error instanceof DureError ? error.code : error instanceof DiskError ? 'disk' : 'internal'
    log.error('failed', { error })
    announce({ event: 'failed', code, message: (error as Error).message })
    // Exit immediately, because open handles would keep a process alive that serves nothing.
    process.exit(code === 'invalid' ? 64 : code === 'internal' ? 70 : 3)
  }
}

/** Writes one line of JSON to stdout, which the supervisor reads. */
function announce(event: Readonly<Record<string, unknown>>): void {
  process.stdout.write(`${JSON.stringify(event)}\n`)
}

/**
 * Handles requests to stop the process, such as SIGTERM. A running node stops gracefully. During startup the process
 * exits immediately, which is safe because the node recovers as it would from a power failure.
 */
class Ending {
  readonly #log: ReturnType<typeof createLog>
  #node: RunningNode | undefined
  #isStopping = false

  constructor(log: ReturnType<typeof createLog>, endWithStdin: boolean) {
    this.#log = log
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.on(signal, () => {
        if (this.#isStopping) process.exit(130)
        this.stop(signal)
      })
    }
    if (endWithStdin) process.stdin.on('close', () => this.stop('the supervisor is gone')).resume()
  }

  serves(node: RunningNode): void {
    this.#node = node
  }

  stop(reason: string): void {
    if (this.#isStopping) return
    this.#isStopping = true
    this.#log.info('stopping', { reason })
    if (this.#node === undefined) process.exit(0)
    const timer = setTimeout(() => {
      this.#log.error('stop-took-too-long', { timeout_ms: STOP_TIMEOUT_MS })
      process.exit(70)
    }, STOP_TIMEOUT_MS)
    void this.#node.stop().then(() => {
      clearTimeout(timer)
      this.#log.info('stopped')
      process.exit(0)
    })
  }
}
