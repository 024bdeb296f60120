import { counter, type Metric } from '../../metrics/metric.ts'

/** Request metrics by method, route and status. Routes are patterns rather than paths, so the cardinality is low. */
export class HttpMetrics {
  readonly #series = new Map<string, Series>()
  #open = 0
  #watches = 0

  begin(): void {
    this.#open++
  }

  end(method: string, route: string, status: number, seconds: number): void {
    this.#open--
    const name = `${method} ${route} ${status}`
    let series = this.#series.get(name)
    if (series === undefined)
      this.#series.set(name, (series = { labels: { method, route, status }, count: 0, seconds: 0 }))
    series.count++
    series.seconds += seconds
  }

  /**
   * Increments the gauge of open watches. The request metrics do not show them, because a watch request counts as
   * finished when its response starts streaming.
   */
  watchBegan(): void {
    this.#watches++
  }

  watchEnded(): void {
    this.#watches--
  }

  read(): Metric[] {
    const all = [...this.#series.values()]
    return [
      { name: 'dure_http_open_requests', help: 'Requests in flight.', kind: 'gauge', value: this.#open },
      {
        name: 'dure_http_watches',
        help: 'Open HTTP watch streams.',
        kind: 'gauge',
        value: this.#watches,
      },
      ...all.map(({ labels, count }) =>
        counter('dure_http_requests_total', 'Completed requests.', count, labels),
      ),
      ...all.map(({ labels, seconds }) =>
        counter('dure_http_request_seconds_total', 'Total time spent serving requests.', seconds, labels),
      ),
    ]
  }
}

interface Series {
  readonly labels: { readonly method: string; readonly route: string; readonly status: number }
  count: number
  seconds: number
}
