import type { TraceSummary, TracesJson } from '../../server/traces/traces-json.ts'
import type { NodeHttp } from '../cluster/node-http.ts'

/** The most traces that a node tells in one answer. */
const PAGE = 1_000

/** A node's traces with an error, page by page: a long outage must not hide those before it. */
export async function allFailed(node: NodeHttp): Promise<TracesJson> {
  const traces: TraceSummary[] = []
  for (let toMs = Number.POSITIVE_INFINITY; ; ) {
    const range = Number.isFinite(toMs) && { to: String(toMs) }
    const page = await node.traces({ only: 'errors', limit: String(PAGE), ...range })
    traces.push(...page.traces)
    if (page.traces.length < PAGE || toMs <= 0) return { ...page, traces }
    // Pages overlap by a millisecond, in which several traces may have begun.
    toMs = Math.min(Math.ceil(page.traces.at(-1)!.started_ms), toMs - 1)
  }
}
