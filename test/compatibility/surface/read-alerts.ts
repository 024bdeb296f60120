import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lists the shipped alerts and their labels: `DureQueueWaits severity warning`, `DureQueueWaits by queue`.
 *
 * Prometheus loads the rules from the installed package, so a lost label changes an alert's route on an upgrade.
 */
export function readAlerts(root: string): string[] {
  const file = join(root, 'monitoring/prometheus-rules.yml')
  // 0.1.0 has no alerts.
  if (!existsSync(file)) return []
  return readFileSync(file, 'utf8')
    .split('- alert: ')
    .slice(1)
    .flatMap((rule) => {
      const [, name, query, severity] = /^(\w+).*?expr: ([^\n]+).*?severity: (\w+)/s.exec(rule)!
      return [`severity ${severity}`, ...labelsOf(query!)].map((line) => `${name} ${line}`)
    })
}

/** The first aggregation of a query decides which labels remain. */
function labelsOf(query: string): string[] {
  const [aggregation, clause, names] =
    /\b(?:max|min|sum|count|avg) ?(by|without)? ?\(([^)]*)\)/.exec(query) ?? []
  if (aggregation === undefined) return ['with all labels']
  if (clause === 'without') return [`without ${names}`]
  return clause === 'by' ? names!.split(', ').map((name) => `by ${name}`) : []
}
