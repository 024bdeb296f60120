import { counted } from '../../../foundation/text/counted.ts'
import { AnomalyList, conclude } from '../../verify/checks/anomaly-list.ts'
import { operationsOf, spentOn } from '../../verify/checks/client-operations.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import { type Entry, RUNS } from './conversation-process.ts'

type Run = readonly [state: string, progress: number, log: readonly Entry[]]

/** Checks the replies that clients got against the final log of each run, and that log against the run's own steps. */
export function checkConversations(history: RecordedHistory): CheckResult {
  const anomalies = new AnomalyList(
    ['stuck-saga', 'changed-past', 'repeated-message', 'wrong-answer', 'wrong-report'],
    {},
  )
  const end = operationsOf(history, ['end']).find(({ outcome }) => outcome === 'ok')
  const runs = (end?.answer ?? []) as unknown as readonly Run[]
  const tell =
    (explanation: string, ...calls: number[]) =>
    () => ({ explanation, events: [...calls, end!.call] })
  for (const [id, [state, progress, log]] of runs.entries()) {
    if (state !== 'done')
      anomalies.add('stuck-saga', tell(`The run ${id} is ${state}, although nothing blocked it.`))
    else if (progress !== log.length)
      anomalies.add('wrong-report', tell(`The run ${id} reports ${progress} of its ${log.length} questions.`))
    if (new Set(log.map(([question]) => question)).size < log.length)
      anomalies.add(
        'repeated-message',
        tell(`The run ${id} got a question twice: ${log.map(([each]) => each)}.`),
      )
    for (const [question, ticks, ticksInStep] of log)
      if (ticks !== ticksInStep)
        anomalies.add(
          'changed-past',
          tell(
            `The run ${id} got the question ${question} at tick ${ticksInStep}, and its replay at tick ${ticks}.`,
          ),
        )
  }
  const asked = operationsOf(history, ['ask']).filter(({ outcome }) => outcome === 'ok')
  for (const { value, answer, call } of asked) {
    const [state, , log = []] = runs[(value as number) % RUNS] ?? []
    const position = log.findIndex(([question]) => question === value)
    if (state === 'done' && (answer as readonly number[]).some((reply) => reply !== position))
      anomalies.add(
        'wrong-answer',
        tell(
          `Operation ${call} got the replies ${answer} to ${value}, whose position in the log is ${position}.`,
          call,
        ),
      )
  }
  return conclude(anomalies, {
    subject: 'A conversation',
    unknown:
      end === undefined
        ? 'The conversations cannot be checked: no client read their final state.'
        : undefined,
    valid: `${counted(asked.length, 'question')} got the right reply, and every replay saw the order of its run.`,
    spent: spentOn(asked.length, runs.length),
  })
}
