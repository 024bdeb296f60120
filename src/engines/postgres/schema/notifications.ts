// What the server sends through NOTIFY. Every role can listen to it, and can forge it; see "Notifications" in DESIGN.md.

/** The payload that asks a client to apply the writes waiting in the table `staged`. */
export const STAGED_NOTIFICATION = 'staged'
/** Begins the payload of an offer. The permit's number and the version of the claim follow. */
export const OFFER_NOTIFICATION = 'offer'
/** The kind of a hint that asks a second subscriber to check that an offer is accepted. */
export const OFFERED_HINT = 'offered'
export const HINT_ROWS_MAX = 16

/**
 * Matches all that a hint reveals of a key, with `/` for each zero byte: the kind of the row, and the priority and due time
 * of a job. The queue's name precedes this part, and the job's id or the hash of its key follows it.
 */
export const PLACE_PATTERN = '(job|next)/[0-9]{2}/[0-9a-f]{16}/|[a-z]{1,16}/'

/** An SQL expression for one row of a hint. All arguments are SQL expressions, and `prefix` is that of the queue. */
export const hintedRowSql = ({
  prefix,
  key,
  version,
}: Readonly<Record<'prefix' | 'key' | 'version', string>>): string =>
  `concat(${version}, ':', substring(
      replace(encode(substring(${key} from length(${prefix}) + 1 for 32), 'escape'), chr(92) || '000', '/') from '^(${PLACE_PATTERN})'))`

/**
 * Dure sends no notifications once the server's queue is this full. A NOTIFY that does not fit fails its transaction at COMMIT,
 * where the error cannot be caught, so the rest of the queue is the margin for transactions that are still open.
 */
export const QUEUE_USAGE_MAX = 0.5

export const MAY_NOTIFY_SQL = `pg_notification_queue_usage() < ${QUEUE_USAGE_MAX}`

/** An SQL expression that sends a notification if the queue has room for it. */
export const tryNotifySql = (channel: string, payload: string): string =>
  `case when ${MAY_NOTIFY_SQL} then pg_notify(${channel}, ${payload}) end`
