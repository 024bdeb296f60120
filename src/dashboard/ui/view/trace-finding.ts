import type { TraceSummary } from '../../../server/traces/traces-json.ts'
import type { Messages } from './messages/en.ts'

/** The finding of a trace in the page's language. An older node sends only the English text, or no `subject`. */
export function findingText(
  { finding, finding_parts: parts }: Pick<TraceSummary, 'finding' | 'finding_parts'>,
  { span, call, failed, slow, usually }: Messages['traces'],
): string {
  if (parts === undefined) return finding
  const { name, service, caller } = parts.subject ?? { name: parts.call }
  const subject = caller === undefined ? span(name, service) : call(name, caller, service!)
  if ('error' in parts) return failed(subject, parts.error)
  const { self_ms, total_ms, usual_ms } = parts
  return `${slow(subject, self_ms, total_ms)}${usual_ms === undefined ? '' : ` ${usually(usual_ms)}`}`
}
