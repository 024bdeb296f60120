import { checkOptions } from '../../../../foundation/check-names.ts'
import { HistoryError } from '../../history/history-error.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import { readTransactions, type Transaction } from '../../history/transaction.ts'
import { formatValue } from '../../history/value/format-value.ts'
import { valueKey } from '../../history/value/value-key.ts'
import { withLineNumbers } from '../../history/with-line-numbers.ts'
import type { IsolationHistory } from './isolation-history.ts'
import { IsolationHistoryBuilder, type IsolationHistoryOptions } from './isolation-history-builder.ts'

/**
 * Builds the sessions of a recorded history of register transactions. Each process is a session.
 *
 * ```ts
 * const history = isolationHistoryOf(readHistory('txns.edn'))
 * ```
 *
 * A transaction with an unknown outcome counts as committed if another one read its value. It then forms its
 * own session, because it may have taken effect at any later time. Otherwise it is omitted, because its
 * outcome cannot be determined.
 */
export function isolationHistoryOf(
  recorded: RecordedHistory | readonly Transaction[],
  options: IsolationHistoryOptions = {},
): IsolationHistory {
  checkOptions('isolationHistoryOf', options, { initialValue: true })
  if (!('events' in recorded)) return historyOfTransactions(recorded, options)
  const initialValue = recorded.origin === 'isolation' ? 0 : null
  return withLineNumbers(recorded, () =>
    historyOfTransactions(readTransactions(recorded), { initialValue, ...options }),
  )
}

function historyOfTransactions(
  transactions: readonly Transaction[],
  options: IsolationHistoryOptions,
): IsolationHistory {
  const builder = new IsolationHistoryBuilder(options)
  const bySession = new Map<number | string, Transaction[]>()
  const unknown: Transaction[] = []
  for (const transaction of transactions) {
    switch (transaction.outcome) {
      case 'ok': {
        bySession.getOrInsert(transaction.process, []).push(transaction)
        break
      }
      case 'unknown':
        unknown.push(transaction)
        break
      case 'failed':
        for (const operation of transaction.operations) {
          if (operation.kind === 'write')
            builder.abortedWrite(operation.key, operation.value, transaction.call)
        }
    }
  }
  for (const [process, session] of bySession) {
    builder.session(process)
    for (const transaction of session) addTransaction(builder, transaction)
  }
  for (const transaction of seen(unknown, transactions)) {
    builder.session(`of ${transaction.process}, unknown since event ${transaction.call}`)
    addTransaction(builder, transaction)
  }
  return builder.build()
}

/** Adds a transaction and its operations to the current session. */
export function addTransaction(builder: IsolationHistoryBuilder, transaction: Transaction): void {
  builder.transaction(transaction.call)
  for (const operation of transaction.operations) {
    switch (operation.kind) {
      case 'read':
        if (operation.value !== undefined) builder.read(operation.key, operation.value)
        break
      case 'write':
        builder.write(operation.key, operation.value)
        break
      case 'append':
        throw new HistoryError({
          index: transaction.call,
          found: `an append to ${formatValue(operation.key)}`,
          expected: 'reads and writes of registers',
          advice: 'Histories of appends are checked as list-append.',
        })
    }
  }
}

/** The transactions with an unknown outcome that must have committed, because one of their values was read. */
function seen(unknown: readonly Transaction[], all: readonly Transaction[]): readonly Transaction[] {
  if (unknown.length === 0) return unknown
  const read = new Set<string>()
  for (const { outcome, operations } of all) {
    if (outcome !== 'ok') continue
    for (const { kind, key, value } of operations) {
      if (kind === 'read' && value !== undefined) read.add(`${valueKey(key)} ${valueKey(value)}`)
    }
  }
  return unknown.filter(({ operations }) =>
    operations.some(
      ({ kind, key, value }) =>
        kind === 'write' && value !== undefined && read.has(`${valueKey(key)} ${valueKey(value)}`),
    ),
  )
}
