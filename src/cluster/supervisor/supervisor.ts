import { DureError } from '../../foundation/errors.ts'
import { chooseControlAddress, forgetControlAddress, recordControlAddress } from './control-address.ts'
import type { ControlRequest, ControlResponse, ProcessInfo } from './control-protocol.ts'
import { listenForControl } from './control-server.ts'
import { type NodeCommand, NodeProcess, type ProcessChange } from './node-process.ts'

export interface SupervisorOptions {
  /** The cluster's directory. It must exist, and the caller must have locked it. */
  readonly directory: string
  readonly nodes: readonly number[]
  readonly command: (node: number) => NodeCommand
  readonly logPath: (node: number) => string
  readonly onEvent: (event: SupervisorEvent) => void
  /** Called before an added node is started, and after a removed node has exited. */
  readonly onMembers?: (nodes: readonly number[]) => void
  /** Awaited by every call of `stop`, while the nodes still serve their clients. */
  readonly beforeStop?: () => Promise<void>
}

export type SupervisorEvent =
  | { readonly event: 'ready' | 'killed' | 'paused' | 'resumed' | 'removed'; readonly node: number }
  /** The process exited on its own, or was killed by something other than the supervisor. */
  | { readonly event: 'died'; readonly node: number; readonly ending: string; readonly reason?: string }

/** How long a node may take to transfer leadership and close its files. */
const STOP_TIMEOUT_MS = 10_000
/**
 * How long a restarted node must stay up for the restart to count as successful. Some failures are delayed: a node with
 * a full disk starts normally, and fails only when its peers send the entries that it missed.
 */
const STAY_MS = 500

/**
 * Runs the processes of a local cluster. It never restarts a node automatically, because a dead node needs an
 * operator's attention.
 */
export class Supervisor {
  readonly #options: SupervisorOptions
  readonly #processes: Map<number, NodeProcess>
  #stopListening: (() => void) | undefined
  #isStopping = false
  /** Resolves when `dure down` has stopped the cluster. */
  readonly stoppedByCommand: Promise<void>
  #notifyStopped: () => void = () => {}

  constructor(options: SupervisorOptions) {
    this.#options = options
    this.stoppedByCommand = new Promise((resolve) => (this.#notifyStopped = resolve))
    this.#processes = new Map(options.nodes.map((node) => [node, this.#process(node)]))
  }

  #process(node: number): NodeProcess {
    const options = this.#options
    return new NodeProcess({
      node,
      command: () => options.command(node),
      logPath: options.logPath(node),
      onDeath: (ending, reason) => {
        if (this.#isStopping) return
        options.onEvent({ event: 'died', node, ending, ...(reason !== null && { reason }) })
      },
    })
  }

  get nodes(): ProcessInfo[] {
    return [...this.#processes.values()].map(({ info }) => info)
  }

  /** The latest changes of a node's process, oldest first. Empty if this supervisor has not started that node. */
  changesOf(node: number): readonly ProcessChange[] {
    return this.#processes.get(node)?.changes ?? []
  }

  get isStopping(): boolean {
    return this.#isStopping
  }

  /** Starts all nodes and listens for the CLI. If one cannot start, none is left running. */
  async start(): Promise<void> {
    const { directory } = this.#options
    const address = chooseControlAddress(directory)
    this.#stopListening = await listenForControl(address, (request) => this.control(request))
    recordControlAddress(directory, address)
    const results = await Promise.allSettled([...this.#processes.values()].map((node) => this.#start(node)))
    const failed = results.find((result) => result.status === 'rejected')
    if (failed === undefined) return
    await this.kill()
    throw failed.reason
  }

  /** Stops all nodes gracefully. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#options.beforeStop?.()
    await Promise.all([...this.#processes.values()].map((node) => node.stop(STOP_TIMEOUT_MS)))
    this.#closeControl()
  }

  /** Kills all nodes immediately. */
  async kill(): Promise<void> {
    this.#isStopping = true
    const alive = [...this.#processes.values()].filter(({ info }) => info.state !== 'dead')
    await Promise.all(alive.map((node) => node.kill()))
    this.#closeControl()
  }

  async #start(node: NodeProcess): Promise<void> {
    await node.start()
    this.#options.onEvent({ event: 'ready', node: node.node })
  }

  /** Handles a request of `control-protocol.ts`. Errors: `invalid` and `unavailable`, with the node's message. */
  async control(request: ControlRequest): Promise<ControlResponse> {
    if (request.command === 'nodes') return { ok: true, nodes: this.nodes }
    if (request.command === 'stop') {
      await this.stop()
      this.#notifyStopped()
      return { ok: true, nodes: this.nodes }
    }
    if (request.command === 'add') return { ok: true, nodes: [await this.#add(request.node)] }
    const node = this.#processes.get(request.node)
    // `remove` is idempotent.
    if (node === undefined && request.command === 'remove') return { ok: true, nodes: [] }
    if (node === undefined) {
      const known = [...this.#processes.keys()].join(', ')
      throw new DureError('invalid', `there is no node ${request.node}: this cluster has ${known}`)
    }
    if (this.#isStopping) throw new DureError('unavailable', 'the cluster is stopping')
    switch (request.command) {
      case 'kill':
        await node.kill()
        this.#options.onEvent({ event: 'killed', node: node.node })
        break
      case 'start':
        await this.#start(node)
        await node.requireToStay(STAY_MS)
        break
      case 'pause':
        node.pause()
        this.#options.onEvent({ event: 'paused', node: node.node })
        break
      case 'resume':
        node.resume()
        this.#options.onEvent({ event: 'resumed', node: node.node })
        break
      case 'restart':
        await node.stop(STOP_TIMEOUT_MS)
        await this.#start(node)
        break
      case 'remove':
        await node.stop(STOP_TIMEOUT_MS)
        this.#processes.delete(node.node)
        this.#options.onMembers?.([...this.#processes.keys()])
        this.#options.onEvent({ event: 'removed', node: node.node })
        break
    }
    return { ok: true, nodes: [node.info] }
  }

  async #add(number: number): Promise<ProcessInfo> {
    if (this.#isStopping) throw new DureError('unavailable', 'the cluster is stopping')
    let node = this.#processes.get(number)
    if (node === undefined) {
      node = this.#process(number)
      this.#processes.set(number, node)
      this.#options.onMembers?.([...this.#processes.keys()].toSorted((a, b) => a - b))
    }
    if (node.info.state === 'dead') await this.#start(node)
    return node.info
  }

  #closeControl(): void {
    this.#stopListening?.()
    forgetControlAddress(this.#options.directory)
  }
}
