// The records of a small online shop. The same arguments always give the same records.

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const CUSTOMERS = [
  ["Shop Lagos", "NG"],
  ["Shop Madrid", "ES"],
  ["Shop Osaka", "JP"],
  ["Shop Dublin", "IE"],
  ["Shop Mumbai", "IN"],
  ["Shop Bremen", "DE"],
  ["Shop Denver", "US"],
];
const ARTICLES = ["trail-shoes", "rain-jacket", "headlamp", "rope-60m", "thermos"];
const STATES = ["paid", "shipped", "paid", "created", "shipped", "refunded"];

/** Orders with the ids from `first` on, one every `stepMs` from `start` on, in turn for each partition. */
export function orders({ first = 1, count, start, stepMs = MINUTE, partitions = 1 }) {
  return Array.from({ length: count }, (_, index) => {
    const id = first + index;
    const [name, country] = CUSTOMERS[id % CUSTOMERS.length];
    const status = STATES[(id + Math.floor(id / 7)) % STATES.length];
    const total = (1500 + ((id * 7919) % 24_000)) / 100;
    return {
      partition: index % partitions,
      timestamp: start + index * stepMs,
      key: `order-${id}`,
      value: JSON.stringify({ id, status, total, customer: { name, country }, item: ARTICLES[id % ARTICLES.length] }),
      headers: [{ key: "type", value: `order.${status}` }],
    };
  });
}

/** A time of yesterday, in UTC. */
export function yesterday(hour) {
  return Math.floor(Date.now() / DAY) * DAY - DAY + hour * HOUR;
}

export function iso(time) {
  return new Date(time).toISOString();
}
