#include "frontd/login/places.h"

#include "tests/lib/test.h"

TEST(an_address_that_has_all_places_must_share_them_and_take_turns)
{
    struct places places;
    struct list first[PLACES_MAX + 1];
    struct list second[PLACES_MAX];
    places_init(&places);
    for (size_t i = 0; i <= PLACES_MAX; i++) {
        ck_assert_ptr_eq(places_add(&places, 1, &first[i]), i < PLACES_MAX ? NULL : &first[i]);
    }
    for (size_t i = 0; i < PLACES_MAX; i++) {
        ck_assert_ptr_eq(places_add(&places, 2, &second[i]),
                         i < PLACES_MAX / 2 ? &first[PLACES_MAX - 1 - i] : &second[i]);
    }
    for (size_t i = 0; i < PLACES_MAX / 2; i++) {
        ck_assert_ptr_eq(places_take(&places), &first[i]);
        ck_assert_ptr_eq(places_take(&places), &second[i]);
    }
    ck_assert_ptr_null(places_take(&places));
}

TEST(no_address_loses_its_only_place)
{
    struct places places;
    struct list items[PLACES_MAX + 1];
    places_init(&places);
    for (size_t i = 0; i <= PLACES_MAX; i++) {
        ck_assert_ptr_eq(places_add(&places, i, &items[i]), i < PLACES_MAX ? NULL : &items[i]);
    }
    for (size_t i = 0; i <= PLACES_MAX; i++) {
        ck_assert_ptr_eq(places_take(&places), i < PLACES_MAX ? &items[i] : NULL);
    }
}
