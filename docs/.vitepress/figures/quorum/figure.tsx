import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { CountField } from '../common/count-field.tsx'
import type { FigureProps } from '../common/language.ts'
import { type Outcome, type Replica, ReplicaSet, START } from './replica-set.ts'
import { texts } from './text.ts'
import './quorum.css'

const COPIES_MAX = 5
const tones: Partial<Record<Outcome['type'], string>> = {
  written: 'good',
  read: 'good',
  repaired: 'good',
  unknown: 'warn',
  unavailable: 'warn',
  unacknowledged: 'warn',
  stale: 'bad',
  backwards: 'bad',
}

/** Reads and writes of one key, with quorums and faults that the reader chooses. */
export function Figure({ language }: FigureProps): JSX.Element {
  const text = texts[language]
  const [set, replaceSet] = useState(() => new ReplicaSet({ copies: 3, write: 2, read: 1 }))
  const [outcome, show] = useState(START)
  const [copies, write, read] = [set.replicas.length, set.writeQuorum, set.readQuorum]
  const overlaps = read + write > copies
  const [headline, explanation] = text.verdicts(outcome.version, set)[outcome.type]

  /** R + W > N says nothing about a write that used another N or W, so changing either discards the data. */
  function restart(next: { copies: number; write: number }): void {
    replaceSet(
      new ReplicaSet({
        copies: next.copies,
        write: Math.min(next.write, next.copies),
        read: Math.min(read, next.copies),
      }),
    )
    show(START)
  }

  return (
    <div class="quorum-figure">
      <div class="figure-row quorum-settings">
        <CountField
          label={`${text.copies} (N)`}
          value={copies}
          max={COPIES_MAX}
          onChange={(copies) => restart({ copies, write })}
        />
        <CountField
          label={`${text.writeQuorum} (W)`}
          value={write}
          max={copies}
          onChange={(write) => restart({ copies, write })}
        />
        <CountField
          label={`${text.readQuorum} (R)`}
          value={read}
          max={copies}
          onChange={(read) => show(set.changeReadQuorum(read))}
        />
        <div class="quorum-rule" data-overlaps={overlaps} aria-live="polite">
          <b>R + W {overlaps ? '>' : '≤'} N</b>
          <span class="figure-note">{overlaps ? text.overlap : text.noOverlap}</span>
        </div>
      </div>
      <div class="quorum-network">
        <div class="quorum-coordinator">
          <b>{text.coordinator}</b>
          <button type="button" class="figure-button primary" onClick={() => show(set.write())}>
            {text.write(set.nextVersion)}
          </button>
          <button type="button" class="figure-button primary quorum-read" onClick={() => show(set.read())}>
            {text.read}
          </button>
          <button type="button" class="figure-button" onClick={() => restart({ copies, write })}>
            {text.reset}
          </button>
        </div>
        <div class="quorum-replicas">
          {set.replicas.map((replica) => (
            <ReplicaRow
              key={replica.id}
              replica={replica}
              isStale={replica.value.stamp < set.acknowledgedVersion}
              onToggle={() => show(set.toggle(replica))}
              language={language}
            />
          ))}
        </div>
      </div>
      <div class={`figure-verdict ${tones[outcome.type] ?? ''}`} role="status">
        <b>{headline}</b>
        <div>{explanation}</div>
      </div>
    </div>
  )
}

interface ReplicaRowProps extends FigureProps {
  readonly replica: Replica
  readonly isStale: boolean
  readonly onToggle: () => void
}

function ReplicaRow({ replica, isStale, onToggle, language }: ReplicaRowProps): JSX.Element {
  const text = texts[language]
  const { id, value, isCutOff, exchanges } = replica
  const name = `${text.replica} ${id}`
  return (
    <div class="quorum-row" data-cut-off={isCutOff} data-stale={isStale}>
      <div class="quorum-link">
        {exchanges.length === 0 && <div />}
        {exchanges.map((exchange) => (
          <div key={exchange.type} data-exchange={exchange.type}>
            <span>
              {text.exchanges[exchange.type]}
              {exchange.type !== 'lost' && ` v${exchange.version}`}
            </span>
          </div>
        ))}
      </div>
      <div class="quorum-replica">
        <b>{name}</b>
        <div class="quorum-value">
          <strong>v{value.stamp}</strong>
          {isStale && text.stale}
        </div>
        <label>
          <input
            type="checkbox"
            aria-label={`${name}: ${text.cutOff}`}
            checked={isCutOff}
            onChange={onToggle}
          />
          {text.cutOff}
        </label>
      </div>
    </div>
  )
}
