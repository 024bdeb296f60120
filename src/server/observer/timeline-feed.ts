import type { ClientRequest } from 'node:http'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { EventSplitter } from '../../foundation/text/event-splitter.ts'
import type { TimelineJson } from '../timeline/timeline-json.ts'
import { type NodeRequest, requestTo } from '../transport/node-request.ts'

export interface FeedResponse {
  readonly status: NodeStatus
  readonly timeline: TimelineJson
  /** When the response arrived, by this process's clock. */
  readonly atMs: number
}

/** If the nodes have not been polled for this long, the server assumes that no dashboard is open. */
export const UNWATCHED_MS = 3_000

/**
 * Receives one node's timeline as server-sent events, which costs the node far less than being polled. The stream
 * closes itself if `take` has not been called for a while.
 */
export class TimelineFeed {
  readonly #request: ClientRequest
  readonly #nowMs: () => number
  #arrived: FeedResponse[] = []
  #takenAtMs: number
  /** The state of the stream. `refused` means that the node responded without its stream, for example with an error. */
  state: 'open' | 'ended' | 'refused' = 'open'

  constructor(node: Pick<NodeRequest, 'node' | 'http' | 'tls'>, fromMs: number, nowMs: () => number) {
    this.#nowMs = nowMs
    this.#takenAtMs = nowMs()
    const [path, headers] = [`/v1/timeline?from=${fromMs}`, { accept: 'text/event-stream' }]
    this.#request = requestTo({ ...node, path, headers, timeoutMs: UNWATCHED_MS })
    this.#request.on('error', () => this.close()).once('close', () => this.close())
    this.#request.once('socket', (socket) => socket.unref())
    this.#request.once('response', (response) => {
      response.on('error', () => this.close())
      if (!response.headers['content-type']?.startsWith('text/event-stream')) return this.close('refused')
      const splitter = new EventSplitter<TimelineJson & Pick<FeedResponse, 'status'>>()
      response.setEncoding('utf8').on('data', (text: string) => {
        if (this.state !== 'open') return
        try {
          for (const timeline of splitter.add(text)) {
            if (timeline.status.node_id !== node.node) return this.close('refused')
            this.#arrived.push({ status: timeline.status, timeline, atMs: nowMs() })
          }
        } catch {
          return this.close('refused')
        }
        if (nowMs() - this.#takenAtMs > UNWATCHED_MS) this.close()
      })
    })
    this.#request.end()
  }

  /** Returns what has arrived since the last call, even if the stream has ended. */
  take(): FeedResponse[] {
    this.#takenAtMs = this.#nowMs()
    const arrived = this.#arrived
    this.#arrived = []
    return arrived
  }

  close(state: 'ended' | 'refused' = 'ended'): void {
    if (this.state === 'open') this.state = state
    this.#request.destroy()
  }
}
