import { describe, expect, test } from 'vitest'
import { chooseText } from '../../examples/ml/narration/language.ts'
import { paragraph, table, widthOf } from '../../examples/ml/narration/layout.ts'
import * as reports from '../../examples/ml/narration/reports.ts'
import { en, type Text } from '../../examples/ml/narration/text-en.ts'
import { ko } from '../../examples/ml/narration/text-ko.ts'

const CONCLUSIONS = 12

/** Every report, for a run in which all effects occurred, or none. */
function reportAll(text: Text, isExpected: boolean): string[] {
  const either = <Value>(expected: Value, other: Value): Value => (isExpected ? expected : other)
  const epochs = [{ trainer: 'B', epoch: 4, loss: 0.3, from: 'run-1/epoch-3' }]
  const run = {
    epochs,
    version: 1,
    isIdentical: isExpected,
    checkpoints: ['run-1/epoch-6'],
    lineage: ['a', 'b'],
  }
  const quorums = { copies: 3, write: 1, read: 1, medianWriteMs: 5 }
  const batch = { node: 1, version: 1, requested: 50, answered: either(50, 40), atRisk: 23, computed: 40 }
  const computed = { ...batch, computed: batch.answered }
  const cached = { ...batch, computed: either(0, 1) }
  return [
    ...reports.reportTrainer(text, run),
    ...reports.reportLostNode(
      text,
      { acknowledge: 2, killedNode: 1, isAcknowledgedInStall: false, survivingEpoch: either(3, 2) },
      { acknowledge: 1, killedNode: 1, isAcknowledgedInStall: true, survivingEpoch: either(2, 3) },
    ),
    ...reports.reportEarlyMetric(
      text,
      { consistency: 'eventual', seesMetric: true, seesExperiment: !isExpected },
      { consistency: 'causal', seesMetric: true, seesExperiment: isExpected },
    ),
    ...reports.reportFeatureStore(
      text,
      { ...quorums, medianReadMs: either(1, 90), staleReads: either(20, 0) },
      { ...quorums, write: 2, read: 2, medianReadMs: 42, staleReads: 0 },
    ),
    ...reports.reportCache(text, [computed, cached]),
    ...reports.reportPartition(text, {
      nextVersion: 2,
      liveVersion: either(1, 2),
      isPromotionRefused: isExpected,
      isolatedBatches: [computed, cached],
      healedBatch: { ...computed, version: either(2, 1) },
    }),
  ]
}

describe.for(Object.entries({ en, ko }))('the narration in %s', ([, text]) => {
  const unexpected = (blocks: string[]): string[] =>
    blocks.filter((block) => block === paragraph(text.unexpected))

  test('draws a conclusion only if its effect was measured', () => {
    expect(unexpected(reportAll(text, true))).toEqual([])
    expect(unexpected(reportAll(text, false))).toHaveLength(CONCLUSIONS)
  })

  test('fills every cell, and fits 100 columns', () => {
    const lines = reportAll(text, true).join('\n').split('\n')
    expect(lines.filter((line) => widthOf(line) > 100 || line.includes('undefined'))).toEqual([])
  })
})

test('a table aligns Hangul as two columns', () => {
  expect(table(['방식', 'N'], [['a', 10]], ['범례']).split('\n')).toEqual([
    '   방식    N',
    '   ----   --',
    '   a      10',
    '',
    '   범례',
  ])
})

test('the flag selects the language, and the locale is the default', () => {
  expect(chooseText([], 'ko-KR')).toBe(ko)
  expect(chooseText([], 'kok-IN')).toBe(en)
  expect(chooseText(['--language', 'en'], 'ko-KR')).toBe(en)
  expect(chooseText(['--language', 'ko'], 'en-US')).toBe(ko)
})
