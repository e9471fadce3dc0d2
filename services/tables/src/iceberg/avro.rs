//! As much of Avro's container files as manifests need: one block, without compression.

const MAGIC: &[u8] = b"Obj\x01";
/// Readers only compare it.
const SYNC: &[u8; 16] = b"thalweg manifest";

#[derive(Default)]
pub(super) struct Encoder(Vec<u8>);

pub(super) struct Decoder<'a>(&'a [u8]);

impl Encoder {
    pub(super) fn long(&mut self, number: i64) {
        let mut zigzag = (number << 1 ^ number >> 63).cast_unsigned();
        while zigzag >= 0x80 {
            self.0.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.0.push(zigzag as u8);
    }

    pub(super) fn count(&mut self, count: u64) {
        self.long(count.cast_signed());
    }

    pub(super) fn bytes(&mut self, bytes: impl AsRef<[u8]>) {
        self.count(bytes.as_ref().len() as u64);
        self.0.extend_from_slice(bytes.as_ref());
    }

    /// Begins a union of null and one type.
    pub(super) fn presence(&mut self, is_present: bool) {
        self.long(is_present.into());
    }

    /// Also a map.
    pub(super) fn array<T>(&mut self, items: impl IntoIterator<Item = T>, mut encode: impl FnMut(&mut Self, T)) {
        let items: Vec<T> = items.into_iter().collect();
        if !items.is_empty() {
            self.count(items.len() as u64);
        }
        items.into_iter().for_each(|item| encode(self, item));
        self.count(0);
    }

    /// A file with so many records, which this encoder has.
    pub(super) fn into_file(self, records: usize, schema: &str, properties: &[(&str, &str)]) -> Vec<u8> {
        let mut file = Self(MAGIC.to_vec());
        let own = [("avro.schema", schema), ("avro.codec", "null")];
        file.array(own.iter().chain(properties), |file, (key, value)| {
            file.bytes(key);
            file.bytes(value);
        });
        file.0.extend_from_slice(SYNC);
        if records > 0 {
            file.count(records as u64);
            file.bytes(self.0);
            file.0.extend_from_slice(SYNC);
        }
        file.0
    }
}

/// It reads what [`Encoder`] writes. `None` means anything else.
impl<'a> Decoder<'a> {
    /// The number of records, and their decoder.
    pub(super) fn of_file(file: &'a [u8]) -> Option<(u64, Self)> {
        let mut header = Self(file.strip_prefix(MAGIC)?);
        header.array(|header| header.bytes().and(header.bytes()))?;
        let mut block = Self(header.0.strip_prefix(SYNC)?);
        let (records, content) = (block.count()?, block.bytes()?);
        (block.0 == SYNC).then_some((records, Self(content)))
    }

    pub(super) fn long(&mut self) -> Option<i64> {
        let mut zigzag = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = *self.0.split_off_first()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        None
    }

    pub(super) fn count(&mut self) -> Option<u64> {
        self.long()?.try_into().ok()
    }

    pub(super) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.count()?).ok()?;
        self.0.split_off(..length)
    }

    /// Goes on with a union of null and one type, which must be as expected.
    pub(super) fn presence(&mut self, is_present: bool) -> Option<&mut Self> {
        (self.long()? == i64::from(is_present)).then_some(self)
    }

    pub(super) fn array<T>(&mut self, mut decode: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let items: Vec<T> = (0..self.count()?).map(|_| decode(self)).collect::<Option<_>>()?;
        (items.is_empty() || self.count()? == 0).then_some(items)
    }
}
