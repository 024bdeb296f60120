import { DureError } from '../../foundation/errors.ts'
import { DiskError } from '../../runtime/disk.ts'
import { sendFatalAlert } from '../alerts/fatal-alert.ts'
import { clusterTrouble } from '../alerts/node-alerts.ts'
import { createLog } from '../log/log.ts'
import { type NodeArguments, parseNodeArguments, usage } from './node-arguments.ts'
import { type RunningNode, runNode } from './run-node.ts'

/** A node that does not end in this time is ended. */
const STOP_TIMEOUT_MS = 8_000

/**
 * The process of a node, from its arguments to its end: `dure node`, and what the supervisor of a local cluster starts. Returns once the
 * node serves; it ends the process itself.
 */
export async function runNodeProcess(args: readonly string[]): Promise<void> {
  if (args.includes('--help')) {
    process.stdout.write(usage)
    process.exit(0)
  }
  // Whoever started this may be gone: then nobody reads, and that is no reason to die before the files are closed.
  process.stdout.on('error', () => {})
  process.stderr.on('error', () => {})
  let log = createLog()
  let given: NodeArguments | undefined
  /** Says why to the log, to the webhook, and to whoever started this. */
  const die = (event: string, error: Error): never => {
    log.error(event, { error })
    const code = error instanceof DureError ? error.code : error instanceof DiskError ? 'disk' : 'internal'
    const message = code === 'internal' ? `a bug in Dure: ${error.message}` : error.message
    announce({ event: 'failed', code, message })
    if (given?.webhook !== undefined)
      sendFatalAlert(given.webhook, clusterTrouble(given, `it stops: ${message}`))
    // A disk that failed or is full is no bug of ours.
    process.exit(code === 'internal' ? 70 : 3)
  }
  try {
    given = parseNodeArguments(args)
    const { nodeId, logLevel, endWithStdin, http, members } = given
    log = createLog({ level: logLevel, fields: { node: nodeId } })
    for (const event of ['uncaughtException', 'unhandledRejection'] as const) {
      process.on(event, (error) => die('bug', error))
    }
    const ending = new Ending(log, endWithStdin)
    log.info('starting', { directory: given.directory, cluster: given.clusterId, pid: process.pid })
    const node = await runNode(given, log, (reason) => die('abort', reason))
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
    // At once: whatever had been opened by then must not keep a process that serves nobody.
    process.exit(code === 'invalid' ? 64 : code === 'internal' ? 70 : 3)
  }
}

/** One line on stdout: what a supervisor waits for. */
function announce(event: Readonly<Record<string, unknown>>): void {
  process.stdout.write(`${JSON.stringify(event)}\n`)
}

/** Ends the process when it is told to: at once while the node starts, as a power cut would do no harm, and later in good order. */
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
