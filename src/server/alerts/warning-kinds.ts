import type { NodeWarning } from '../../cluster/wire/node-status.ts'
import { counted } from '../../foundation/text/counted.ts'

export type WarningFacts = Pick<NodeWarning, 'node' | 'subject' | 'value'>

export interface WarningDefinition {
  /** The name of its rule in `monitoring/prometheus-rules.yml`. */
  readonly alert: string
  /** Whether calls already fail, or soon will without further notice. */
  readonly isCritical?: (facts: WarningFacts) => boolean
  /** How long it must last before it is announced. By default it is announced at once. */
  readonly afterMs?: number
  /** The kind that this one becomes when it gets worse, which is not a recovery. */
  readonly worsensTo?: string
  readonly problem: (facts: WarningFacts) => string
  /** Commands are between backquotes. */
  readonly advice: (facts: WarningFacts) => string
  readonly ended: (facts: WarningFacts) => string
}

export const ELECTIONS_WINDOW_MINUTES = 10

/** The largest unit of which a duration has at least two. */
export function roughly(
  seconds: number,
): readonly [count: number, unit: 'day' | 'hour' | 'minute' | 'second'] {
  const units = [
    ['day', 86_400],
    ['hour', 3_600],
    ['minute', 60],
  ] as const
  const [unit, length] = units.find(([, each]) => seconds >= 2 * each) ?? (['second', 1] as const)
  return [Math.round(seconds / length), unit]
}

export const roughBytes = (bytes: number): string =>
  bytes < 2 ** 30 ? `${Math.floor(bytes / 2 ** 20)} MiB` : `${(bytes / 2 ** 30).toFixed(1)} GiB`

const duration = (seconds: number): string => counted(...roughly(seconds))
const link = ({ subject }: WarningFacts): string => `the link of ${subject.replace('/', ' to ')}`

const definitions = {
  'certificate-expiring': {
    alert: 'DureCertificateExpiring',
    isCritical: ({ value }) => value <= 0,
    problem: ({ node, subject, value }) =>
      `the certificate ${subject} on node ${node} ${value > 0 ? `expires in ${duration(value)}` : `expired ${duration(-value)} ago`}`,
    advice: () => 'renew with `dure certificates create`, and copy the files to nodes and clients',
    ended: ({ node, subject }) => `the certificate ${subject} on node ${node} no longer expires soon`,
  },
  'disk-filling': {
    alert: 'DureDiskFilling',
    worsensTo: 'disk-full',
    problem: ({ node, value }) => `the disk of node ${node} has only ${roughBytes(value)} free`,
    advice: () => 'add space or delete data, before writes are refused',
    ended: ({ node }) => `the disk of node ${node} has enough free space again`,
  },
  'disk-full': {
    alert: 'DureDiskFull',
    isCritical: () => true,
    problem: ({ node, value }) => `the disk of node ${node} is nearly full, with ${roughBytes(value)} free`,
    advice: () => 'add space or delete data; new data is refused unless a majority has room',
    ended: ({ node }) => `the disk of node ${node} is no longer nearly full`,
  },
  'link-down': {
    alert: 'DureLinkDown',
    afterMs: 15_000,
    problem: (facts) => `${link(facts)} is down, and has not replicated for ${duration(facts.value)}`,
    advice: () => '`dure link list` shows the error',
    ended: (facts) => `${link(facts)} is no longer down`,
  },
  'link-behind': {
    alert: 'DureLinkBehind',
    worsensTo: 'link-down',
    afterMs: 15_000,
    problem: (facts) => `${link(facts)} is ${duration(facts.value)} behind`,
    advice: () => 'check the network between the clusters, and their load',
    ended: (facts) => `${link(facts)} is no longer behind`,
  },
  'backup-old': {
    alert: 'DureBackupOld',
    problem: ({ value }) => `the last backup is ${duration(value)} old`,
    advice: () => 'check the job that runs `dure backup`, and the space for its files',
    ended: () => 'there is a recent backup again',
  },
  'frequent-elections': {
    alert: 'DureFrequentElections',
    problem: ({ value }) =>
      `the cluster held at least ${value} elections in ${ELECTIONS_WINDOW_MINUTES} minutes`,
    advice: () => 'check CPU, disks and network, or raise `--election-timeout`',
    ended: () => 'elections are no longer frequent',
  },
  'learner-stalled': {
    alert: 'DureLearnerStalled',
    problem: ({ node, value }) =>
      `node ${node} is a learner, and has made no progress for ${duration(value)}`,
    advice: () => 'check its log, disk and network',
    ended: ({ node }) => `node ${node} is no longer a stalled learner`,
  },
} satisfies Record<string, WarningDefinition>

export type WarningKind = keyof typeof definitions

/**
 * The foreseeable outages. The status, the metrics, the log, the webhook and the dashboard all show what
 * `WarningMonitor` finds, in these words. Tests require a Prometheus rule and a Korean text for each kind.
 */
export const warningKinds: Readonly<Record<WarningKind, WarningDefinition>> = definitions

/** Undefined for a kind of a newer release. */
export const definitionOf = ({ kind }: Pick<NodeWarning, 'kind'>): WarningDefinition | undefined =>
  Object.hasOwn(warningKinds, kind) ? warningKinds[kind as WarningKind] : undefined

export const isCritical = (warning: NodeWarning): boolean =>
  definitionOf(warning)?.isCritical?.(warning) === true

/** Puts the critical warnings first, and those of one kind next to each other. */
export const bySeverity = (a: NodeWarning, b: NodeWarning): number =>
  Number(isCritical(b)) - Number(isCritical(a)) ||
  a.kind.localeCompare(b.kind) ||
  (a.node ?? 0) - (b.node ?? 0)

export function warning(kind: WarningKind, given: Partial<WarningFacts> & { value: number }): NodeWarning {
  const facts = { node: null, subject: '', ...given, value: Math.round(given.value) }
  const { problem, advice } = warningKinds[kind]
  return { kind, ...facts, message: `${problem(facts)}: ${advice(facts).replaceAll('`', '')}` }
}
