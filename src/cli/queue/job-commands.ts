import { type Command, Option } from 'commander'
import { Dure } from '../../app/dure.ts'
import { JOB_PHASES } from '../../blocks/queue/handle/job-state.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { noSuchJob } from './format-job.ts'
import { listJobs, TABLE_ROWS } from './list-jobs.ts'
import { showJob } from './show-job.ts'

export function addJobCommands(program: Command, context: CommandContext): void {
  const job = withExamples(program.command('job'), [
    ['dure job list hooks --state delayed --key acme', 'lists the delayed jobs of one key'],
    ['dure job list media --state failed --name resize', 'lists the failed jobs with one name'],
    ['dure job show exports export-17 --watch', 'prints its progress until it has ended'],
    ['dure job cancel exports export-17 --reason "wrong month"', 'also stops it if it is running'],
    ['dure job retry mails welcome-alice', 'runs it now, if it is delayed or a dead letter'],
  ]).description('the jobs of a queue: list, show, cancel, retry')
  job
    .command('list <queue>')
    .description('list the running jobs, then those that wait, then those that have ended')
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(JOB_PHASES))
    .option('--name <name>', 'only jobs with this name')
    .option('--key <key>', 'only jobs with this key')
    .option('--newest-first', 'list the ended jobs by time, the latest first; the queue must keep a history')
    .option(
      '--limit <count>',
      `maximum number of jobs (default: ${TABLE_ROWS}, or all with --json)`,
      wholeNumber(1, 1_000_000_000),
    )
    .option('--after <cursor>', 'continue where the previous page ended')
    .action((queue, _own, command) => listJobs(context, queue, command.optsWithGlobals()))
  job
    .command('show <queue> <id>')
    .description('show a job with its data, progress, result, failed attempts and latest stack trace')
    .option('--watch', 'print each change until the job has ended, and exit with 1 unless it is done')
    .action((queue, id, _own, command) => showJob(context, queue, id, command.optsWithGlobals()))
  job
    .command('cancel <queue> <id>')
    .description('cancel a job that has not ended; a running handler is aborted and fenced off')
    .option('--reason <text>', 'stored with the job, and reported to callers that await its result')
    .action((queue, id, _own, command) =>
      changeJob(context, 'cancel', { queue, id }, command.optsWithGlobals()),
    )
  job
    .command('retry <queue> <id>')
    .description('enqueue a dead letter again, or make a delayed job due now')
    .action((queue, id, _own, command) =>
      changeJob(context, 'retry', { queue, id }, command.optsWithGlobals()),
    )
}

const outcomes = {
  cancel: { done: 'was cancelled', refused: 'only a job that has not ended can be cancelled' },
  retry: {
    done: 'is due now',
    refused: 'only a dead letter, a delayed job or a waiting retry can be retried',
  },
} as const

async function changeJob(
  context: CommandContext,
  action: keyof typeof outcomes,
  { queue, id }: { readonly queue: string; readonly id: string },
  options: GlobalOptions & { readonly reason?: string },
): Promise<void> {
  const { timeoutMs, reason = 'cancelled with dure job cancel' } = options
  await withStore(context, options, `job ${action}`, async (store) => {
    const job = new Dure(store).queue(queue).get(id)
    const isChanged = await (action === 'cancel'
      ? job.cancel(reason, { timeoutMs })
      : job.retry({ timeoutMs }))
    if (options.json) await writeJson(context, { id, isChanged })
    if (isChanged) return say(context, `${printable(id)} ${outcomes[action].done}`)
    context.exitCode = exitCodes.no
    const found = await job.state({ timeoutMs })
    if (found === undefined) return say(context, noSuchJob(queue, id))
    say(context, `the state of ${printable(id)} is ${found.state}: ${outcomes[action].refused}`)
  })
}
