;; The SIMD loops of vector search. The module works in SQLite's memory, and SQLite calls its `sql…` exports
;; directly as SQL functions, so a scan runs no JavaScript for most rows. build.mjs compiles it.
;;
;; Invariants
;; 1. A loop reads a value only up to the length that SQLite reported for it. Wide loads stop before the end,
;;    and the remaining elements are loaded one at a time.
;; 2. Sums are float64, so no float32 input overflows, and the only notable rounding is that of the result.
(module
  (import "sqlite" "memory" (memory 1))
  (import "sqlite" "sqlite3_value_type" (func $valueType (param i32) (result i32)))
  (import "sqlite" "sqlite3_value_blob" (func $valueBlob (param i32) (result i32)))
  (import "sqlite" "sqlite3_value_bytes" (func $valueBytes (param i32) (result i32)))
  (import "sqlite" "sqlite3_get_auxdata" (func $getAuxdata (param i32 i32) (result i32)))
  (import "sqlite" "sqlite3_result_double" (func $resultDouble (param i32 f64)))
  (import "sqlite" "sqlite3_result_int" (func $resultInt (param i32 i32)))
  ;; Handles a call of a distance function with anything but two float32 vectors of one length.
  (import "host" "otherDistance" (func $otherDistance (param $context i32) (param $arguments i32) (param $isL2 i32)))
  ;; Receives the bounds of a row that may be among the nearest, and returns the new cutoff.
  (import "host" "onCandidate" (func $onCandidate (param $lower f64) (param $upper f64) (result f64)))

  ;; The address of the running search's query, or 0. search.ts writes it:
  ;;    0  f64  scale       24  f64  factor of a cosine distance, or 0 for L2    48  i16  one per dimension
  ;;    8  f64  error       32  f64  cutoff
  ;;   16  f64  norm        40  i32  dimensions
  (global $query (export "query") (mut i32) (i32.const 0))

  (func $total (param $lanes v128) (result f64)
    (f64.add (f64x2.extract_lane 0 (local.get $lanes)) (f64x2.extract_lane 1 (local.get $lanes))))

  ;; The cosine distance of two float32 arrays. $bytes is a multiple of 4.
  (func $cosine (export "cosine") (param $a i32) (param $b i32) (param $bytes i32) (result f64)
    (local $x v128) (local $y v128) (local $xy v128) (local $xx v128) (local $yy v128)
    (block $done
      (loop $next
        (if (i32.ge_s (local.get $bytes) (i32.const 8))
          (then
            (local.set $x (f64x2.promote_low_f32x4 (v128.load64_zero (local.get $a))))
            (local.set $y (f64x2.promote_low_f32x4 (v128.load64_zero (local.get $b)))))
          (else
            (br_if $done (i32.lt_s (local.get $bytes) (i32.const 4)))
            (local.set $x (f64x2.promote_low_f32x4 (v128.load32_zero (local.get $a))))
            (local.set $y (f64x2.promote_low_f32x4 (v128.load32_zero (local.get $b))))))
        (local.set $xy (f64x2.add (local.get $xy) (f64x2.mul (local.get $x) (local.get $y))))
        (local.set $xx (f64x2.add (local.get $xx) (f64x2.mul (local.get $x) (local.get $x))))
        (local.set $yy (f64x2.add (local.get $yy) (f64x2.mul (local.get $y) (local.get $y))))
        (local.set $a (i32.add (local.get $a) (i32.const 8)))
        (local.set $b (i32.add (local.get $b) (i32.const 8)))
        (local.set $bytes (i32.sub (local.get $bytes) (i32.const 8)))
        (br $next)))
    (f64.promote_f32 (f32.demote_f64
      (f64.sub
        (f64.const 1)
        (f64.div
          (call $total (local.get $xy))
          (f64.sqrt (f64.mul (call $total (local.get $xx)) (call $total (local.get $yy)))))))))

  ;; The Euclidean distance of two float32 arrays. $bytes is a multiple of 4.
  (func $l2 (export "l2") (param $a i32) (param $b i32) (param $bytes i32) (result f64)
    (local $x v128) (local $y v128) (local $squares v128)
    (block $done
      (loop $next
        (if (i32.ge_s (local.get $bytes) (i32.const 8))
          (then
            (local.set $x (f64x2.promote_low_f32x4 (v128.load64_zero (local.get $a))))
            (local.set $y (f64x2.promote_low_f32x4 (v128.load64_zero (local.get $b)))))
          (else
            (br_if $done (i32.lt_s (local.get $bytes) (i32.const 4)))
            (local.set $x (f64x2.promote_low_f32x4 (v128.load32_zero (local.get $a))))
            (local.set $y (f64x2.promote_low_f32x4 (v128.load32_zero (local.get $b))))))
        (local.set $x (f64x2.sub (local.get $x) (local.get $y)))
        (local.set $squares (f64x2.add (local.get $squares) (f64x2.mul (local.get $x) (local.get $x))))
        (local.set $a (i32.add (local.get $a) (i32.const 8)))
        (local.set $b (i32.add (local.get $b) (i32.const 8)))
        (local.set $bytes (i32.sub (local.get $bytes) (i32.const 8)))
        (br $next)))
    (f64.promote_f32 (f32.demote_f64 (f64.sqrt (call $total (local.get $squares))))))

  ;; Returns the address and length of an argument that is a blob, or a text that functions.ts has parsed and
  ;; cached (its length, then its elements). The address is 0 for any other argument.
  (func $argument (param $context i32) (param $arguments i32) (param $index i32) (result i32 i32)
    (local $value i32) (local $parsed i32)
    (local.set $value (i32.load (i32.add (local.get $arguments) (i32.shl (local.get $index) (i32.const 2)))))
    (if (i32.eq (call $valueType (local.get $value)) (i32.const 4 (; SQLITE_BLOB ;)))
      (then (return (call $valueBlob (local.get $value)) (call $valueBytes (local.get $value)))))
    (local.set $parsed (call $getAuxdata (local.get $context) (local.get $index)))
    (if (i32.eqz (local.get $parsed)) (then (return (i32.const 0) (i32.const 0))))
    (i32.add (local.get $parsed) (i32.const 4))
    (i32.load (local.get $parsed)))

  (func $distance (param $context i32) (param $arguments i32) (param $isL2 i32)
    (local $a i32) (local $b i32) (local $bytes i32) (local $otherBytes i32)
    (call $argument (local.get $context) (local.get $arguments) (i32.const 0))
    (local.set $bytes)
    (local.set $a)
    (call $argument (local.get $context) (local.get $arguments) (i32.const 1))
    (local.set $otherBytes)
    (local.set $b)
    (block $other
      (br_if $other (i32.or (i32.eqz (local.get $a)) (i32.eqz (local.get $b))))
      (br_if $other (i32.ne (local.get $bytes) (local.get $otherBytes)))
      (br_if $other (i32.and (local.get $bytes) (i32.const 3)))
      (br_if $other (i32.gt_u (local.get $bytes) (i32.const 262144 (; 65,536 dimensions ;))))
      ;; SQLite turns NaN into NULL.
      (call $resultDouble
        (local.get $context)
        (if (result f64) (local.get $isL2)
          (then (call $l2 (local.get $a) (local.get $b) (local.get $bytes)))
          (else (call $cosine (local.get $a) (local.get $b) (local.get $bytes)))))
      (return))
    (call $otherDistance (local.get $context) (local.get $arguments) (local.get $isL2)))

  (func (export "sqlCosine") (param $context i32) (param $count i32) (param $arguments i32)
    (call $distance (local.get $context) (local.get $arguments) (i32.const 0)))

  (func (export "sqlL2") (param $context i32) (param $count i32) (param $arguments i32)
    (call $distance (local.get $context) (local.get $arguments) (i32.const 1)))

  ;; The dot product of $count signed bytes and as many 16-bit integers. The query's scale keeps it in 32 bits.
  (func $dot (param $bytes i32) (param $words i32) (param $count i32) (result i32)
    (local $lanes v128) (local $sum i32)
    (block $done
      (loop $next
        (br_if $done (i32.lt_u (local.get $count) (i32.const 16)))
        (local.set $lanes (i32x4.add (local.get $lanes) (i32x4.add
          (i32x4.dot_i16x8_s (v128.load8x8_s (local.get $bytes)) (v128.load (local.get $words)))
          (i32x4.dot_i16x8_s (v128.load8x8_s offset=8 (local.get $bytes)) (v128.load offset=16 (local.get $words))))))
        (local.set $bytes (i32.add (local.get $bytes) (i32.const 16)))
        (local.set $words (i32.add (local.get $words) (i32.const 32)))
        (local.set $count (i32.sub (local.get $count) (i32.const 16)))
        (br $next)))
    (block $done
      (loop $next
        (br_if $done (i32.eqz (local.get $count)))
        (local.set $sum
          (i32.add (local.get $sum) (i32.mul (i32.load8_s (local.get $bytes)) (i32.load16_s (local.get $words)))))
        (local.set $bytes (i32.add (local.get $bytes) (i32.const 1)))
        (local.set $words (i32.add (local.get $words) (i32.const 2)))
        (local.set $count (i32.sub (local.get $count) (i32.const 1)))
        (br $next)))
    (i32.add
      (i32.add (local.get $sum) (i32.add (i32x4.extract_lane 0 (local.get $lanes)) (i32x4.extract_lane 1 (local.get $lanes))))
      (i32.add (i32x4.extract_lane 2 (local.get $lanes)) (i32x4.extract_lane 3 (local.get $lanes)))))

  ;; Returns a lower and an upper bound for the distance between the query and the row with this index code
  ;; (index-code.ts). For L2 they bound the distance's square. The slack of 1e-6 exceeds all float32 rounding,
  ;; in the code's header and in the distance itself.
  (func $bounds (param $code i32) (param $bytes i32) (result f64 f64)
    (local $dimensions i32) (local $error f64) (local $margin f64) (local $estimate f64)
    (local $factor f64) (local $norm f64) (local $queryNorm f64) (local $norms f64)
    (local.set $dimensions (i32.load offset=40 (global.get $query)))
    (block $unbounded
      (br_if $unbounded (i32.eqz (local.get $code)))
      (br_if $unbounded (i32.ne (local.get $bytes) (i32.add (local.get $dimensions) (i32.const 12))))
      ;; The cosine of the two directions is within error + (1 + error) × the query's error of the estimate.
      (local.set $error (f64.promote_f32 (f32.load offset=4 (local.get $code))))
      (local.set $margin (f64.add
        (f64.add (local.get $error) (f64.const 1e-6))
        (f64.mul (f64.add (f64.const 1) (local.get $error)) (f64.load offset=8 (global.get $query)))))
      (br_if $unbounded (i32.eqz (f64.lt (local.get $margin) (f64.const inf))))
      (local.set $estimate (f64.sub (f64.const 1) (f64.mul
        (f64.mul (f64.promote_f32 (f32.load (local.get $code))) (f64.load (global.get $query)))
        (f64.convert_i32_s (call $dot
          (i32.add (local.get $code) (i32.const 12))
          (i32.add (global.get $query) (i32.const 48))
          (local.get $dimensions))))))
      (local.set $factor (f64.load offset=24 (global.get $query)))
      (if (f64.ne (local.get $factor) (f64.const 0))
        (then
          (local.set $estimate (f64.mul (local.get $estimate) (local.get $factor)))
          (local.set $margin (f64.mul (local.get $margin) (local.get $factor))))
        (else
          ;; |a − b|² = (|a| − |b|)² + 2 |a| |b| × the cosine distance
          (local.set $norm (f64.promote_f32 (f32.load offset=8 (local.get $code))))
          (local.set $queryNorm (f64.load offset=16 (global.get $query)))
          (local.set $factor (f64.mul (f64.const 2) (f64.mul (local.get $norm) (local.get $queryNorm))))
          (local.set $norms (f64.sub (local.get $norm) (local.get $queryNorm)))
          (local.set $estimate (f64.add
            (f64.mul (local.get $norms) (local.get $norms))
            (f64.mul (local.get $estimate) (local.get $factor))))
          (local.set $norms (f64.add (local.get $norm) (local.get $queryNorm)))
          (local.set $margin (f64.add
            (f64.mul (f64.const 1e-6) (f64.mul (local.get $norms) (local.get $norms)))
            (f64.mul (local.get $margin) (local.get $factor))))))
      (return
        (f64.sub (local.get $estimate) (local.get $margin))
        (f64.add (local.get $estimate) (local.get $margin))))
    (f64.const -inf)
    (f64.const inf))

  ;; Returns 1 if the row with this index code may be among the nearest, otherwise 0. NULL outside a search.
  (func (export "sqlIsCandidate") (param $context i32) (param $count i32) (param $arguments i32)
    (local $value i32) (local $lower f64) (local $upper f64)
    (if (i32.eqz (global.get $query)) (then (return)))
    (local.set $value (i32.load (local.get $arguments)))
    (call $bounds (call $valueBlob (local.get $value)) (call $valueBytes (local.get $value)))
    (local.set $upper)
    (local.set $lower)
    (if (f64.gt (local.get $lower) (f64.load offset=32 (global.get $query)))
      (then (return (call $resultInt (local.get $context) (i32.const 0)))))
    (f64.store offset=32 (global.get $query) (call $onCandidate (local.get $lower) (local.get $upper)))
    (call $resultInt (local.get $context) (i32.const 1))))
