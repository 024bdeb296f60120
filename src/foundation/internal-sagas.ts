/** The saga that coordinates `dure.reserve`. */
export const RESERVATION_SAGA = 'dure-reserve'

/** Whether Dure runs this saga itself. The prefix `dure-` is not reserved, so it does not identify one. */
export const isInternalSaga = (name: string): boolean => name === RESERVATION_SAGA

/** Moves Dure's own sagas behind those of the application, and otherwise keeps the order. */
export const applicationSagasFirst = <Saga extends { readonly name: string }>(
  sagas: readonly Saga[],
): Saga[] =>
  sagas.toSorted((left, right) => Number(isInternalSaga(left.name)) - Number(isInternalSaga(right.name)))
