import type { TraceSummary, TracesJson } from '../../server/traces/traces-json.ts'
import type { NodeHttp } from '../node-http.ts'

/** The maximum number of traces in one response. */
const PAGE = 1_000

/** Fetches all failed traces of a node, page by page, so that a long outage does not hide earlier ones. */
export async function allFailed(node: NodeHttp): Promise<TracesJson> {
  const traces: TraceSummary[] = []
  for (let toMs = Number.POSITIVE_INFINITY; ;) {
    const range = Number.isFinite(toMs) && { to: String(toMs) }
    const page = await node.traces({ only: 'errors', limit: String(PAGE), ...range })
    traces.push(...page.traces)
    if (page.traces.length < PAGE || toMs <= 0) return { ...page, traces }
    // Let pages overlap by a millisecond, so that traces that started in the same millisecond are not skipped.
    toMs = Math.min(Math.ceil(page.traces.at(-1)!.started_ms), toMs - 1)
  }
}
