import { text } from '../../foundation/bytes.ts'
import { unescapeColons } from '../../foundation/resource-name.ts'
import type { SpanDescriptor } from '../../tracing/in-span.ts'
import type { Write } from '../test-dure/process-store.ts'

/**
 * A description of a write or a handler for the test's report, in terms of jobs, events and steps instead of store
 * keys.
 */
export interface Described {
  readonly text: string
  /**
   * The description with ids left out. Ids may differ between runs, so this is used to compare the writes of two runs.
   */
  readonly shape: string
}

/**
 * Describes a write for the test's report. Returns undefined if the write only records which processes are alive;
 * no fault is injected at such a write.
 */
export function describeWrite(write: Write): Described | undefined {
  const rows = write.map(({ kind, key, value }) => ({ kind, value, parts: text(key).split('\0') }))
  const phrases = rows.flatMap(({ kind, parts, value }) => phraseOf(kind, parts, value) ?? [])
  const [first] = rows
  if (first === undefined || rows.every(({ parts }) => isOfSession(parts))) return undefined
  const [space = '', name = '', row] = first.parts
  if (rows.length === 1 && space === '+queue' && row === 'run' && first.value !== undefined)
    return same(`updates its claim in ${blockName(name)}`)
  const isSagaQueue = space === '+queue' && name.startsWith('+')
  const all =
    phrases.length > 0
      ? phrases
      : [same(`${isSagaQueue ? 'requeues saga' : `updates ${space.slice(1)}`} ${blockName(name)}`)]
  const joined = (field: keyof Described): string => [...new Set(all.map((each) => each[field]))].join(', ')
  return { text: joined('text'), shape: joined('shape') }
}

/** These rows vanish with their process, or only time its recovery, so a crash around their write is like one before it. */
const isOfSession = ([space, , row, , groupRow]: readonly string[]): boolean =>
  space === '+session' ||
  (space === '+queue' && (row === 'consumer' || row === 'blocked')) ||
  (space === '+schedule' && row === 'blocked') ||
  (space === '+group' && groupRow === 'blocked')

const SQL_WRITE = /(?:^|[;()])\s*(insert|update|delete|merge)((?:\s+into|\s+from)?\s+[\w".]+)/gi

/** Describes an SQL transaction by the tables that it changes, and by what it has staged for the store. */
export function describeSql(statements: readonly string[], staged: Write): Described {
  const phrases = Array.from(statements.join(';').matchAll(SQL_WRITE), ([, verb, table]) =>
    `${verb}s${table}`.toLowerCase().replaceAll('"', '').replace(/\s+/g, ' '),
  )
  const sql = [...new Set(phrases)].join(', ') || 'runs SQL'
  const own = describeWrite(staged)
  return own === undefined ? same(sql) : { text: `${sql}, ${own.text}`, shape: `${sql}, ${own.shape}` }
}

/**
 * Returns the name that the application knows a queue or saga by. For a saga's internal queue, `+trip:1`, that is
 * `trip`.
 */
const blockName = (name: string): string =>
  name.startsWith('+') ? unescapeColons(name.slice(1).split(':')[0]!) : name

const same = (phrase: string): Described => ({ text: phrase, shape: phrase })

function phraseOf(
  kind: Write[number]['kind'],
  parts: readonly string[],
  value: Uint8Array | undefined,
): Described | undefined {
  const [space = '', name = '', row = '', id = '', step] = parts
  const isPut = kind !== 'delete'
  if (!space.startsWith('+')) {
    const verb = isPut ? 'writes' : 'deletes'
    return { text: `${verb} ${space}/${name}`, shape: `${verb} ${space}` }
  }
  switch (space) {
    case '+queue':
      return queuePhrase(name, row, isPut)
    case '+saga': {
      const of = (what: string): Described => ({
        text: `${what} saga ${name}/${id}`,
        shape: `${what.replace(/".*"/, '')} ${name}`,
      })
      if (!isPut) return undefined
      if (row === 'log' && value !== undefined && text(value).includes('"isAttempting":true'))
        return of(`records the start of step "${step}" of`)
      if (row === 'log') return of(step === '' ? 'starts' : `records step "${step}" of`)
      if (row === 'in') return of('updates the messages of')
      if (row === 'end' && step !== undefined) return of('stores a reply of')
      if (row === 'report') return of('stores the progress of')
      return row === 'end' ? of('ends') : row === 'run' ? of('stores the state of') : undefined
    }
    case '+topic':
      return kind === 'append' ? same(`publishes to ${name}`) : undefined
    case '+group':
      return same(`updates consumer group ${row} of ${name}`)
    case '+lock':
    case '+election': {
      const verb = `${isPut ? 'requests' : 'releases'} ${space.slice(1)}`
      return { text: `${verb} ${name}`, shape: verb }
    }
    case '+schedule':
      return same(`updates schedule ${name}`)
    case '+stream':
      return same(`appends to a stream of ${name}`)
    default:
      return undefined
  }
}

function queuePhrase(queue: string, row: string, isPut: boolean): Described | undefined {
  const isClaim = isPut && (row === 'run' || row === 'taken')
  if (queue.startsWith('+')) return isClaim ? same(`claims saga ${blockName(queue)}`) : undefined
  if (isClaim) return same(`claims a job of ${queue}`)
  if (row === 'run') return same(`ends an attempt of a job of ${queue}`)
  if (!isPut) return undefined
  if (row === 'job' || row === 'new') return same(`enqueues a job of ${queue}`)
  if (row === 'dead') return same(`dead-letters a job of ${queue}`)
  return row === 'checkpoint' ? same(`reports progress in ${queue}`) : undefined
}

/** Names a handler by its span: `step "pay"`, or `the handler of mails`. */
export function describeHandler({ name, attributes = {} }: SpanDescriptor): string {
  const [verb, subject] = name.split(' ')
  const step = attributes['dure.saga.step']
  if (step !== undefined) return `${verb === 'undo' ? 'the compensation of ' : ''}step "${step}"`
  const group = attributes['messaging.consumer.group.name']
  if (group !== undefined) return `the handler of consumer group ${group}`
  if (verb === 'cost') return `the cost function of ${subject}`
  return verb === 'run' ? `schedule ${subject}` : `the handler of ${subject}`
}
