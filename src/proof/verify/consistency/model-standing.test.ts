import { expect, test } from 'vitest'
import { modelsRuledOutBy } from './anomaly-name.ts'
import { consistencyModels, impliedDirectly, parseConsistencyModel } from './consistency-model.ts'
import { describeStanding, impliedModels, isViolated, modelStanding } from './model-standing.ts'

test('each model is listed after the models that it implies, and none implies itself', () => {
  consistencyModels.forEach((model, at) => {
    for (const weaker of impliedDirectly(model)) expect(consistencyModels.indexOf(weaker)).toBeLessThan(at)
    expect(impliedModels(model)).not.toContain(model)
  })
})

test('strict serializability implies everything else', () => {
  expect(impliedModels('strict-serializable').size).toBe(consistencyModels.length - 1)
})

test('a model is found by its alias in either case, and the error for an unknown name lists the known ones', () => {
  expect(parseConsistencyModel('PL-3')).toBe('serializable')
  expect(parseConsistencyModel('pl-2.99')).toBe('repeatable-read')
  expect(parseConsistencyModel('strong-serializable')).toBe('strict-serializable')
  expect(() => parseConsistencyModel('serialisable')).toThrow(
    /no consistency model is called "serialisable" \(did you mean serializable\?\); the known ones: read-uncommitted, .*strict-serializable/,
  )
})

test('write skew violates repeatable read and stronger models, but not snapshot isolation', () => {
  const standing = modelStanding(modelsRuledOutBy('G2-item'))
  expect(standing.weakestViolated).toEqual(['repeatable-read'])
  expect(standing.violated).toContain('serializable')
  expect(standing.violated).toContain('strict-serializable')
  expect(standing.violated).not.toContain('snapshot-isolation')
  expect(standing.strongestPossible).toContain('strong-snapshot-isolation')
})

test('a lost update violates parallel snapshot isolation, but not causal consistency', () => {
  const ruledOut = modelsRuledOutBy('lost-update')
  expect(isViolated('parallel-snapshot-isolation', ruledOut)).toBe(true)
  expect(isViolated('snapshot-isolation', ruledOut)).toBe(true)
  expect(isViolated('repeatable-read', ruledOut)).toBe(true)
  expect(isViolated('causal', ruledOut)).toBe(false)
})

test('a long fork violates prefix consistency, but not parallel snapshot isolation', () => {
  const ruledOut = modelsRuledOutBy('long-fork')
  expect(isViolated('parallel-snapshot-isolation', ruledOut)).toBe(false)
  expect(isViolated('prefix', ruledOut)).toBe(true)
  expect(isViolated('snapshot-isolation', ruledOut)).toBe(true)
})

test('an anomaly that depends on process order violates only the models that guarantee that order', () => {
  const standing = modelStanding(modelsRuledOutBy('G-single-item-process'))
  expect(standing.violated).not.toContain('serializable')
  expect(standing.violated).toContain('strong-session-serializable')
})

test('the description names the weakest violated model and the strongest satisfied one', () => {
  expect(describeStanding(modelStanding(['snapshot-isolation'], (model) => model === 'read-atomic'))).toBe(
    'violates snapshot isolation and everything above it; satisfies read atomic',
  )
})
