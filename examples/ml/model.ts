import { type Customer, type Features, seededRandom } from './dataset.ts'

const HIDDEN_UNITS = 16
/** Each hidden unit has a weight for each of the three features, then its bias, then its weight in the output. */
const [BIAS, OUTPUT, WEIGHTS_PER_UNIT] = [3, 4, 5]
const LEARNING_RATE = 0.005

/** A neural network with one hidden layer, which predicts whether a customer will leave. */
export class Model {
  readonly #weights: Float64Array
  readonly #units: readonly Float64Array[]

  /** Without `bytes`, the model is untrained. */
  constructor(bytes?: Uint8Array) {
    this.#weights = bytes
      ? new Float64Array(new Uint8Array(bytes).buffer)
      : Float64Array.from({ length: HIDDEN_UNITS * WEIGHTS_PER_UNIT }, seededRandom(7))
    this.#units = Array.from({ length: HIDDEN_UNITS }, (_, i) =>
      this.#weights.subarray(i * WEIGHTS_PER_UNIT, (i + 1) * WEIGHTS_PER_UNIT),
    )
  }

  toBytes(): Uint8Array {
    return new Uint8Array(this.#weights.slice().buffer)
  }

  /** The probability that the customer leaves. */
  predict(features: Features): number {
    const logit = this.#units.reduce((sum, unit) => sum + unit[OUTPUT]! * activation(unit, features), 0)
    return 1 / (1 + Math.exp(-logit))
  }

  /** Runs one epoch of stochastic gradient descent, and returns its mean cross-entropy loss. */
  train(customers: readonly Customer[]): number {
    let loss = 0
    for (const { features, hasLeft } of customers) {
      const probability = this.predict(features)
      loss -= Math.log(hasLeft ? probability : 1 - probability)
      const step = LEARNING_RATE * (Number(hasLeft) - probability)
      for (const unit of this.#units) {
        const active = activation(unit, features)
        if (active === 0) continue
        for (const [i, feature] of features.entries()) unit[i]! += step * unit[OUTPUT]! * feature
        unit[BIAS]! += step * unit[OUTPUT]!
        unit[OUTPUT]! += step * active
      }
    }
    return loss / customers.length
  }

  accuracy(customers: readonly Customer[]): number {
    const correct = customers.filter(({ features, hasLeft }) => this.predict(features) > 0.5 === hasLeft)
    return correct.length / customers.length
  }
}

function activation(unit: Float64Array, features: Features): number {
  const input = features.reduce((sum, feature, i) => sum + unit[i]! * feature, unit[BIAS]!)
  return Math.max(0, input)
}
