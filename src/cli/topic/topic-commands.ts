import type { Command } from 'commander'
import { ACTIVE_MEMBERS_MAX } from '../../blocks/topic/inspect.ts'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { fromTo, wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { runGroupMembers } from '../worker/run-workers.ts'
import { forgetGroup } from './forget-group.ts'
import { listTopics } from './list-topics.ts'
import { printAsyncApi } from './print-async-api.ts'
import { readTopic } from './read-topic.ts'
import { trimTopic } from './trim-topic.ts'

export function addTopicCommands(program: Command, context: CommandContext): void {
  const topic = withExamples(program.command('topic'), [
    ['dure topic list', 'which events there are, and how far each group is behind'],
    ['dure topic list orders', 'which processes read it in groups, and their shares of the keys'],
    ['dure topic read orders --from start --follow', 'all events, and those that come; Ctrl-C ends it'],
    [
      'dure topic read orders --json --limit 10',
      'one JSON object per line, with the cursor to go on after it',
    ],
    ['dure topic asyncapi --title Shop > asyncapi.json', 'what events there are, for the tools of AsyncAPI'],
    ['dure topic trim orders --older-than 30d', 'remove old events that all groups have done'],
    ['dure topic forget orders payment', 'the group payment is not needed any more'],
    [
      'dure topic run orders payment --processes 1-8 -- node payment.js',
      'more of them while events wait for the group, fewer when none does',
    ],
  ]).description('topics of events: list, read, describe, trim, forget, run')
  topic
    .command('list [topic]')
    .description(
      'events that are kept, who reads them, and how far each group is behind; of one topic the members',
    )
    .action((only, _own, command) => listTopics(context, only, command.optsWithGlobals()))
  topic
    .command('read <topic>')
    .description('print events; no group changes')
    .option('--from <place>', 'start, now, or the cursor of an event to go on after', 'start')
    .option('--follow', 'go on with the events that come')
    .option('--limit <events>', 'end after so many', wholeNumber(1, 1_000_000_000))
    .action((name, _own, command) => readTopic(context, name, command.optsWithGlobals()))
  topic
    .command('asyncapi [topics...]')
    .description('print a document of AsyncAPI 3: topics, what their events look like, and who reads them')
    .option('--title <text>', 'of the document', 'Events')
    .option('--api-version <text>', 'of the document', '1.0.0')
    .action((topics, _own, command) => printAsyncApi(context, topics, command.optsWithGlobals()))
  topic
    .command('trim <topic>')
    .description('remove events for good, as far as every group has done them')
    .option('--older-than <duration>', 'those that were published longer ago: 12h, 30d', duration)
    .option('--up-to <cursor>', 'those up to the event with this cursor, and that one')
    .action((name, _own, command) => trimTopic(context, name, command.optsWithGlobals()))
  topic
    .command('forget <topic> <group>')
    .description('remove a group that is not needed any more; events are kept for it otherwise')
    .action((name, group, _own, command) => forgetGroup(context, name, group, command.optsWithGlobals()))
  topic
    .command('run <topic> <group> <program...>')
    .description(
      'run a program that reads in a group: more processes while events wait, fewer when none does',
    )
    .option('--processes <least-most>', 'how many at a time', fromTo(ACTIVE_MEMBERS_MAX), {
      least: 1,
      most: 4,
    })
    .action((name, group, words, _own, command) =>
      runGroupMembers(context, { topic: name, group }, words, command.optsWithGlobals()),
    )
}
