# Every limit has its own number, so a status shows which one matched.
domain: my/domain
descriptors:
  - key: a
    rate_limit: {unit: year, requests_per_unit: 2}
    descriptors:
      - {key: b, rate_limit: {unit: month, requests_per_unit: 3}}
      - {key: a, value: x, rate_limit: {unit: WEEK, requests_per_unit: 4}}
  - {key: a, value: "x*", rate_limit: {unit: day, requests_per_unit: 5}}
  - {key: a, value: "xy*", rate_limit: {unit: day, requests_per_unit: 6}}
  - key: a
    value: x
    descriptors:
      - {key: b, value: "y*", share_threshold: true, rate_limit: {unit: day, requests_per_unit: 7}}
  - {key: a, value: 10.0.0.0/8, rate_limit: {unit: day, requests_per_unit: 8}}
  - {key: a, value: '@[q]?\', rate_limit: {unit: day, requests_per_unit: 9}}
  - {key: a, value: free, rate_limit: {unlimited: true}}
  - {key: a, value: banned, rate_limit: {unit: day}}
  - {key: descriptor, value: "*", rate_limit: {unit: day, requests_per_unit: 10}}
  - {key: descriptor, rate_limit: {unit: day, requests_per_unit: 1}}
  - {key: odd key.net, rate_limit: {unit: day, requests_per_unit: 11}}
  - {key: shadow, shadow_mode: true, rate_limit: {unit: day, requests_per_unit: 1}}
  - {key: user, rate_limit: {name: base, unit: day, requests_per_unit: 12}}
  - {key: vip, rate_limit: {replaces: [{name: base}], unit: day, requests_per_unit: 13}}
  - {key: staff, rate_limit: {replaces: [{name: base}], unlimited: true}}
  - {key: b, rate_limit: {unit: day, requests_per_unit: 14}}
  - {key: b, value: default, rate_limit: {unit: day, requests_per_unit: 15}}
  - {key: b, value: 20, rate_limit: {unit: day, requests_per_unit: 20}}
  - {key: b, value: 21, rate_limit: {unit: day, requests_per_unit: 21}}
  - {key: b, value: 22, rate_limit: {unit: day, requests_per_unit: 22}}
  - {key: b, value: 23, rate_limit: {unit: day, requests_per_unit: 23}}
  - {key: b, value: 24, rate_limit: {unit: day, requests_per_unit: 24}}
  - {key: b, value: 25, rate_limit: {unit: day, requests_per_unit: 25}}
  - {key: b, value: 26, rate_limit: {unit: day, requests_per_unit: 26}}
  - {key: b, value: 27, rate_limit: {unit: day, requests_per_unit: 27}}
  - {key: b, value: 28, rate_limit: {unit: day, requests_per_unit: 28}}
  - {key: b, value: 29, rate_limit: {unit: day, requests_per_unit: 29}}
  - {key: b, value: 30, rate_limit: {unit: day, requests_per_unit: 30}}
  - {key: b, value: 31, rate_limit: {unit: day, requests_per_unit: 31}}
  - {key: b, value: 32, rate_limit: {unit: day, requests_per_unit: 32}}
  - {key: b, value: 33, rate_limit: {unit: day, requests_per_unit: 33}}
  - {key: b, value: 34, rate_limit: {unit: day, requests_per_unit: 34}}
  - {key: b, value: 35, rate_limit: {unit: day, requests_per_unit: 35}}
