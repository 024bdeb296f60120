import {
  type GroupState,
  inspectTopic,
  isInExternalLog,
  type TopicSummary,
  topicNames,
} from '../../blocks/topic/inspect.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import type { EventLog } from '../../ports/event-log/event-log.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, type Column, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withTopics } from '../with-topics.ts'
import { sayOmitted } from './say-omitted.ts'

const ERROR_CHARACTERS_MAX = 100

const columns: readonly Column[] = [
  { title: 'TOPIC', align: 'left' },
  { title: 'EVENTS', align: 'right' },
  { title: 'GROUP', align: 'left' },
  { title: 'MEMBERS', align: 'right' },
  { title: 'BEHIND', align: 'right' },
  { title: 'SINCE', align: 'right' },
  { title: 'FAILING', align: 'right' },
  { title: 'DEAD LETTERS', align: 'right' },
]

const memberColumns: readonly Column[] = [
  { title: 'GROUP', align: 'left' },
  { title: 'MEMBER', align: 'left' },
  { title: 'SHARE', align: 'left' },
]

interface ListedTopic extends TopicSummary {
  /** Set if the topic's events are in Kafka but `--kafka` was not given. The event count and lag are then unknown. */
  readonly isExternal?: true
}

/** `dure topic list`: every topic with the lag of its consumer groups, or the group members of one topic. */
export async function listTopics(
  context: CommandContext,
  only: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const topics = await withTopics(context, options, 'topic list', ({ store, log }) =>
    read(store, log, only, options),
  )
  const external = topics.filter(({ isExternal }) => isExternal).map(({ name }) => name)
  if (external.length > 0 && (only === undefined || options.json))
    say(context, `the events of ${external.join(', ')} are in Kafka: pass --kafka to count them and the lag`)
  for (const { name, unavailablePartitions } of topics) sayOmitted(context, name, unavailablePartitions)
  if (options.json) {
    for (const topic of topics) await writeJson(context, topic)
    return
  }
  if (topics.length === 0) {
    return say(context, only === undefined ? 'there is no topic yet' : `there is no topic called ${only}`)
  }
  const { stdout } = context.styles
  if (only === undefined) {
    await writeData(context, renderTable(columns, topics.flatMap(rowsOf), stdout))
    say(context, 'EVENTS counts the events that a topic still retains')
    return sayFailing(context, topics)
  }
  const members = topics[0]!.groups.flatMap(membersOf)
  if (members.length === 0) return say(context, `${only} has no consumer groups`)
  await writeData(context, renderTable(memberColumns, members, stdout))
  sayFailing(context, topics)
}

function sayFailing(context: CommandContext, topics: readonly ListedTopic[]): void {
  for (const { name: topic, groups } of topics) {
    for (const { name, oldestFailing } of groups) {
      if (oldestFailing === undefined) continue
      const { id, key, sinceMs, error } = oldestFailing
      const duration = formatDuration(Math.max(0, Date.now() - sinceMs))
      const found = `in ${name}, event ${id} has held the key ${key} for ${duration} (${error.slice(0, ERROR_CHARACTERS_MAX)})`
      say(context, printable(`${found}: see \`dure topic failing ${topic} ${name}\``))
    }
  }
}

async function read(
  store: KeyValueStore,
  log: EventLog,
  only: string | undefined,
  { timeoutMs, kafka }: GlobalOptions,
): Promise<readonly ListedTopic[]> {
  const topics: ListedTopic[] = []
  for (const name of await topicNames(store, { timeoutMs })) {
    if (only !== undefined && only !== name) continue
    const isExternal = kafka === undefined && (await isInExternalLog(store, log, name, { timeoutMs }))
    topics.push({
      ...(await inspectTopic(store, log, name, { allowPartial: true })),
      ...(isExternal && { isExternal }),
    })
  }
  return topics
}

function rowsOf({ name, events, groups, isExternal }: ListedTopic): Cell[][] {
  const own = [{ text: name }, { text: isExternal ? 'in Kafka' : formatCount(events) }]
  if (groups.length === 0) return [[...own, { text: 'no consumers', tone: 'quiet' }, ...blank(5)]]
  return groups.map((group, i) => [...(i === 0 ? own : blank(2)), ...cellsOf(group, isExternal)])
}

const cellsOf = (
  { name, members, events, oldestAtMs, failing, deadLetters }: GroupState,
  isExternal = false,
): Cell[] => [
  { text: name },
  { text: `${members}`, ...(members === 0 && { tone: 'warn' }) },
  isExternal ? { text: 'in Kafka' } : { text: formatCount(events), tone: events > 0 ? 'warn' : 'good' },
  { text: oldestAtMs === undefined ? '' : formatDuration(Math.max(0, Date.now() - oldestAtMs)) },
  { text: formatCount(failing), ...(failing > 0 && { tone: 'warn' }) },
  { text: formatCount(deadLetters), ...(deadLetters > 0 && { tone: 'bad' }) },
]

function membersOf({ name, processes }: GroupState): Cell[][] {
  if (processes.length === 0) return [[{ text: name }, { text: 'no member', tone: 'warn' }]]
  return processes.map((process, i) => [
    { text: i === 0 ? name : '' },
    { text: printable(process.name) },
    process.share === 0 ? { text: 'waits for a share', tone: 'quiet' } : { text: `${process.share} of 16` },
  ])
}

const blank = (count: number): Cell[] => Array.from({ length: count }, () => ({ text: '' }))
