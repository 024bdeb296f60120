import { type Command, Option } from 'commander'
import { ACTIVE_MEMBERS_MAX } from '../../blocks/topic/inspect.ts'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { fromTo, wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { runGroupMembers } from '../worker/run-workers.ts'
import { listFailingEvents, resolveFailingEvents } from './failing-events.ts'
import { forgetGroup } from './forget-group.ts'
import { listTopics } from './list-topics.ts'
import { moveGroup, moveTarget } from './move-group.ts'
import { printAsyncApi } from './print-async-api.ts'
import { readTopic } from './read-topic.ts'
import { removeTopic } from './remove-topic.ts'
import { trimTopic } from './trim-topic.ts'

export function addTopicCommands(program: Command, context: CommandContext): void {
  const topic = withExamples(program.command('topic'), [
    ['dure topic list', 'topics, consumer groups and their lag'],
    ['dure topic list orders', 'the members of its consumer groups'],
    ['dure topic failing orders payment', 'the events that hold back their keys, with their errors'],
    ['dure topic dead-letter orders payment o-17', 'give up on the failing event of this key'],
    ['dure topic read orders --from start --follow', 'print all events, then new ones until Ctrl-C'],
    ['dure topic read orders --json --limit 10', 'one JSON object per line, each with its cursor'],
    ['dure topic asyncapi --title Shop > asyncapi.json', 'export an AsyncAPI document'],
    ['dure topic trim orders --older-than 30d', 'delete old events that all groups have processed'],
    ['dure topic move orders search --to start --dry-run', 'how many events a group would handle again'],
    ['dure topic forget orders payment', 'delete the consumer group "payment"'],
    ['dure topic remove orders --yes', 'delete the topic with its events and consumer groups'],
    ['dure topic run orders payment --processes 1-8 -- node payment.js', 'scale consumers with the lag'],
  ]).description('inspect, read, trim and remove topics and consumer groups')
  topic
    .command('list [topic]')
    .description('list topics with the lag of their consumer groups, or the group members of one topic')
    .action((only, _own, command) => listTopics(context, only, command.optsWithGlobals()))
  topic
    .command('failing <topic> <group>')
    .description('list the events that wait for a retry, and hold back the later events of their keys')
    .action((name, group, _own, command) =>
      listFailingEvents(context, { topic: name, group }, command.optsWithGlobals()),
    )
  topic
    .command('retry <topic> <group> [id]')
    .description('retry the failing events with this id or key now; without an id, all of them')
    .action((name, group, id, _own, command) =>
      resolveFailingEvents(context, 'retry', { topic: name, group, id }, command.optsWithGlobals()),
    )
  topic
    .command('dead-letter <topic> <group> <id>')
    .description('stop retrying the failing events with this id or key, so that their keys continue')
    .action((name, group, id, _own, command) =>
      resolveFailingEvents(context, 'deadLetter', { topic: name, group, id }, command.optsWithGlobals()),
    )
  topic
    .command('read <topic>')
    .description('print events, without affecting any consumer group')
    .option('--from <place>', 'start, now, or the cursor of the event to resume after', 'start')
    .option('--follow', 'keep printing new events')
    .option('--limit <events>', 'stop after this many events', wholeNumber(1, 1_000_000_000))
    .action((name, _own, command) => readTopic(context, name, command.optsWithGlobals()))
  topic
    .command('asyncapi [topics...]')
    .description('print an AsyncAPI 3 document with the topics, their event schemas and their consumers')
    .option('--title <text>', 'title of the document', 'Events')
    .option('--api-version <text>', 'version of the document', '1.0.0')
    .action((topics, _own, command) => printAsyncApi(context, topics, command.optsWithGlobals()))
  topic
    .command('trim <topic>')
    .description('permanently delete events that every group and projection has processed')
    .option('--older-than <duration>', 'delete events older than this, such as 12h or 30d', duration)
    .option('--up-to <cursor>', 'delete events up to and including this cursor')
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => trimTopic(context, name, command.optsWithGlobals()))
  topic
    .command('move <topic> <group>')
    .description('move a consumer group, so that it repeats or skips events; its dead letters are kept')
    .requiredOption(
      '--to <place>',
      'start, end, retained (just past expired events), same (the same offsets in a mirror), or a time such as 2026-03-01T09:00Z',
      moveTarget,
    )
    .option('--dry-run', 'show the effect, and change nothing')
    .action((name, group, _own, command) => moveGroup(context, name, group, command.optsWithGlobals()))
  topic
    .command('forget <topic> <group>')
    .description('delete a consumer group, so that events are no longer retained for it')
    .option('--yes', 'do not ask for confirmation')
    .action((name, group, _own, command) => forgetGroup(context, name, group, command.optsWithGlobals()))
  topic
    .command('remove <topic>')
    .description(
      'permanently delete a topic with its events, consumer groups, dead letters and idempotency keys',
    )
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => removeTopic(context, name, command.optsWithGlobals()))
  topic
    .command('run <topic> <group> <program...>')
    .description('run a consumer program, and scale the number of processes with the lag of its group')
    .addOption(
      new Option('--processes <least-most>', 'minimum and maximum number of processes')
        .argParser(fromTo(ACTIVE_MEMBERS_MAX))
        .default({ least: 1, most: 4 }, '1-4'),
    )
    .action((name, group, words, _own, command) =>
      runGroupMembers(context, { topic: name, group }, words, command.optsWithGlobals()),
    )
}
